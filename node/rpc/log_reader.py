"""Writes the matching logs of a stored block as JSON, for searches, filters and subscriptions.

It reads the database, and leaves the cache of blocks to other requests.
"""

from __future__ import annotations

import sys
from functools import cached_property

import orjson

from evmesh.node.chain.logs import LogFilter, StoredBlock, logs_in
from evmesh.node.rpc import encoding
from evmesh.node.storage.database import Database
from evmesh.node.types import compiled_logs
from evmesh.node.types.compiled_logs import LogsAsText


class LogReader:
    """Finds the logs that match one filter."""

    def __init__(self, database: Database, wanted: LogFilter) -> None:
        self._database = database
        self._wanted = wanted

    @cached_property
    def _packed(self) -> bytes:
        """Only made when a block is read. Most polls read none."""
        return compiled_logs.pack_filter(self._wanted.addresses, self._wanted.topics)

    def read(
        self, stored: StoredBlock, logs_max: int = sys.maxsize, bytes_max: int = sys.maxsize, removed: bool = False
    ) -> LogsAsText:
        """The block's matching logs. With more than ``logs_max``, or ``bytes_max`` of data, the text is empty."""
        if compiled_logs.functions:
            block, receipts, body = stored
            search, template = compiled_logs.functions[0], encoding.LOG_TEMPLATES[removed]
            found = search(
                template, self._packed, receipts, body, block.number, block.hash, block.timestamp, logs_max, bytes_max
            )
            if found is not None:
                return found
        return self.read_in_python(stored, logs_max, bytes_max, removed)

    def read_in_python(self, stored: StoredBlock, logs_max: int, bytes_max: int, removed: bool = False) -> LogsAsText:
        """As ``read``, without compiled code."""
        found = logs_in(stored, self._wanted, self._database)
        size = sum([len(one.log.data) for one in found])
        text = bytearray()
        if len(found) <= logs_max and size <= bytes_max:
            for one in found:
                log = encoding.log(
                    one.log, one.block, one.transaction_hash, one.transaction_index, one.log_index, removed
                )
                text += orjson.dumps(log) + b","
            del text[-1:]
        return len(found), size, bytes(text)
