"""The ticks of a scheduler."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from datetime import datetime

from . import _native
from ._values import Duration


@dataclasses.dataclass(frozen=True, kw_only=True)
class Tick:
    """The tick of a scheduler that a run of a job belongs to. Create one with `clock`, `fired` or `scheduled`.

    Ticks are times in whole seconds. A time is a `datetime`, or seconds since 1970.
    """

    _scheduled_ms: int | None = None
    _fired_ms: int | None = None
    _offset_secs: float = 0
    # Whether the scheduler repeats this tick after a failure, which counts as the job's `retry`.
    _is_retry: bool = False

    @classmethod
    def clock(cls, offset: Duration = 0) -> Tick:
        """The tick that is due by this host's clock when the job starts.

        For a cron job that is the latest scheduled time, and there is no offset. Otherwise ticks are the multiples of
        the job's period since 1970 in UTC, plus `offset`, and a host that is early by a tenth of the period, and five
        minutes at most, gets the coming tick.
        """
        return cls(_offset_secs=_native.seconds(offset))

    @classmethod
    def fired(cls, time: datetime | float, offset: Duration = 0) -> Tick:
        """The tick that `clock` would have given at `time`, for work that has waited in a queue since then."""
        return cls(_fired_ms=_unix_ms(time), _offset_secs=_native.seconds(offset))

    @classmethod
    def scheduled(cls, time: datetime | float) -> Tick:
        """The tick at exactly `time`, for a scheduler that reports when a run was due. It suits any schedule."""
        return cls(_scheduled_ms=_unix_ms(time))

    @property
    def _is_fixed(self) -> bool:
        return self._scheduled_ms is not None or self._fired_ms is not None


def _unix_ms(time: datetime | float) -> int:
    if isinstance(time, datetime):
        time = time.timestamp()
    elif isinstance(time, bool) or not isinstance(time, int | float):
        raise TypeError(f"expected a datetime or seconds since 1970, not {type(time).__name__}")
    return int(time * 1000)


def native_start(
    retry: bool, tick: Tick | Callable[[], object] | None
) -> tuple[bool, tuple[int | None, int | None, float] | None]:
    """The last arguments of the native `start_job`, for a tick, a function that returns one, or None."""
    if tick is None:
        return retry, None
    named = tick if isinstance(tick, Tick) or not callable(tick) else tick()
    if not isinstance(named, Tick):
        raise TypeError(f"expected a tick such as keystead.Tick.clock(), not {type(named).__name__}")
    return named._is_retry or retry, (named._scheduled_ms, named._fired_ms, named._offset_secs)
