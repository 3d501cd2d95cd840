"""Passes the client's log records to the logger "keystead". A Python thread takes them from the native core, so the
I/O thread never waits for the interpreter.
"""

import contextlib
import logging
import os
import sys
import threading
import traceback
from collections.abc import Callable
from time import sleep

from . import _forks, _green, _native, _threads

logger = logging.getLogger("keystead")
# Keeps Python from printing warnings to stderr in programs that have not set up logging.
logger.addHandler(logging.NullHandler())
_starting = threading.Lock()
# Held while the thread passes on records.
_running: "threading.Lock | None" = None
# The descriptor on which a green thread waits for records.
_descriptor: int | None = None
# Whether this process takes its log records. A forked child begins with its first call.
started = False


def start() -> None:
    """Starts the thread that takes log records, unless it runs in this process already."""
    global _descriptor, _running, started
    _forks.notice()
    with _starting:
        # A thread that is started this late never runs.
        if started or sys.is_finalizing():
            return
        _native.keep_records()
        if green := _threads.spawner():
            # The locks and sockets of the log handlers are green, too, so they are best used on the main hub.
            descriptor, pid = _native.records_fileno(), os.getpid()
            _descriptor = descriptor
            green.spawn(lambda: _take_green(green, descriptor, pid))
        else:
            running = _threads.native_lock()
            running.acquire()
            # While the interpreter exits, no thread can be started. The client works without one.
            with contextlib.suppress(RuntimeError):
                # A daemon thread does not keep the process alive. `end` stops it.
                _threads.start_native("keystead-log", lambda: _take_blocking(running))
                _running = running
        started = True


def end() -> None:
    """Passes on the remaining records and ends the thread. Must run before the interpreter exits."""
    _forks.notice()
    _native.end_records()
    if _running is not None:
        _running.acquire(timeout=1)
    else:
        _take(_native.try_next_record)


def failure(message: str, error: BaseException, level: int = logging.ERROR) -> None:
    """Logs an exception that no caller can get. In an application that has not set up logging, it goes to stderr."""
    logger.log(level, message, exc_info=error)
    if _has_no_handler():
        print(f"keystead: {message}\n", *traceback.format_exception(error), sep="", end="", file=sys.stderr)


def warning(message: str) -> None:
    """Logs a problem that an operator must fix. In an application that has not set up logging, it goes to stderr once."""
    logger.warning("%s", message)
    if logger.isEnabledFor(logging.WARNING) and _has_no_handler() and _native.is_new_mistake(message):
        print(f"keystead: {message}\n", end="", file=sys.stderr)


def mistake(message: str, error: BaseException) -> None:
    """Like `failure`, but as a warning, and only once for each type of exception and place that raises it."""
    places = [(frame.f_code.co_filename, line) for frame, line in traceback.walk_tb(error.__traceback__)]
    if logger.isEnabledFor(logging.WARNING) and _native.is_new_mistake(ascii((type(error), places))):
        failure(message, error, logging.WARNING)


def _has_no_handler() -> bool:
    return all(isinstance(handler, logging.NullHandler) for handler in logger.handlers + logging.root.handlers)


def _take_blocking(running: threading.Lock) -> None:
    _take(_native.next_record)
    running.release()
    if _green.patcher():
        # `threading` was patched after this thread began, and would print a KeyError if it ended. The process is exiting.
        sleep(3600)


def _take_green(library: _green.Library, descriptor: int, pid: int) -> None:
    global started
    try:
        # A green thread survives a fork, but the descriptor is the parent's.
        while pid == os.getpid():
            _take(_native.try_next_record)
            library.wait_readable(descriptor, daemon=True)
    finally:
        # After the exception of a signal handler, the next call starts another.
        if pid == os.getpid():
            started = False


def _take(next_record: Callable[[], tuple[int, float, str, str, int] | None]) -> None:
    while (record := next_record()) is not None:
        try:
            _log(*record)
        except Exception:
            # A user's log handler or filter raised an exception. Report it and continue with the next record.
            sys.excepthook(*sys.exc_info())


def _log(level: int, at: float, module: str, message: str, lost_before: int) -> None:
    if lost_before:
        logger.warning("%d log records were dropped: they arrived faster than `logging` took them", lost_before)
    if not logger.isEnabledFor(level):
        return
    record = logger.makeRecord(logger.name, level, module, 0, message, (), None)
    # Corrects the time to when the event happened.
    record.relativeCreated += (at - record.created) * 1000
    record.created, record.msecs = at, at % 1 * 1000
    logger.handle(record)
    if module.endswith("::mistake") and _has_no_handler() and not logger.filters and _native.is_new_mistake(message):
        print(f"keystead: {message}\n", end="", file=sys.stderr)


def _in_child() -> None:
    global _descriptor, _starting, _running, started
    if _descriptor is not None:
        _green.leave_to_parent(_descriptor)
    _descriptor, _starting, _running, started = None, threading.Lock(), None, False


_forks.in_child(_in_child)
