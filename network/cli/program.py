"""Runs a command. Errors become messages and an exit code."""

from __future__ import annotations

import errno
import io
import sys
from typing import Final

import click

from evmesh.network import interrupts
from evmesh.network.cli.group import evmesh
from evmesh.network.cli.output import report_failure
from evmesh.network.failures import EXIT_FAILURE, EXIT_INTERRUPTED, Failure, system_error_in_words
from evmesh.network.misplaced_secrets import usage_error
from evmesh.network.say import nobody_reads, open_closed_streams, replace_missing_characters, say

_HINTS: Final = {
    **dict.fromkeys((errno.ENOSPC, errno.EDQUOT), "free some space, and try again"),
    **dict.fromkeys((errno.EACCES, errno.EROFS), "check the owner and the permissions, also of the folders above"),
    **dict.fromkeys((errno.EMFILE, errno.ENFILE), "raise the limit with ulimit -n"),
    errno.ENAMETOOLONG: "use a shorter name; where a command asks for a file, give its name and not its content",
}
"""For errors that the machine or a file name can cause. Other errors keep their traceback: they may be bugs."""


def run(words: list[str]) -> int:
    """Run the command line and return its exit code."""
    open_closed_streams()
    replace_missing_characters(sys.stdout, sys.stderr)
    try:
        return _run(words)
    except OSError as error:
        if error.errno not in _HINTS:
            raise
        failure = Failure(system_error_in_words(error), _HINTS[error.errno])
    try:
        sys.stdout.flush()
        report_failure(failure, "--json" in words)
    except OSError:  # standard output is what cannot be written
        nobody_reads(sys.stdout)
        report_failure(failure, as_json=False)
    return EXIT_FAILURE


def _run(words: list[str]) -> int:
    try:
        with interrupts.Unwrapped():
            code = evmesh.main(words, prog_name="evmesh", standalone_mode=False)
        return code if isinstance(code, int) else 0
    except Failure as failure:
        report_failure(failure, "--json" in words)
        return failure.exit_code
    except click.ClickException as error:
        text = io.StringIO()
        error.show(text)
        usage, label, message = text.getvalue().partition("Error: ")
        for line in (usage + label + usage_error(message, words)).splitlines():
            say(line, sys.stderr)
        return error.exit_code
    except (KeyboardInterrupt, click.Abort):
        say("interrupted", sys.stderr)
        return EXIT_INTERRUPTED
    except MemoryError:
        lack = Failure("not enough memory", "free some memory, or raise the limit")
        report_failure(lack, "--json" in words)
        return EXIT_FAILURE
    except BrokenPipeError:  # the reader, such as head, has ended
        nobody_reads(sys.stdout)
        return EXIT_FAILURE
