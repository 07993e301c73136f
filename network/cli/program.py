"""Runs a command. Errors become messages and an exit code."""

from __future__ import annotations

import io
import sys

import click

from evmesh.network import interrupts
from evmesh.network.cli.group import evmesh
from evmesh.network.cli.output import report_failure
from evmesh.network.failures import EXIT_FAILURE, EXIT_INTERRUPTED, Failure
from evmesh.network.say import nobody_reads, replace_missing_characters, say


def run(words: list[str]) -> int:
    """Run the command line and return its exit code."""
    replace_missing_characters(sys.stdout, sys.stderr)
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
        for line in text.getvalue().splitlines():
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
