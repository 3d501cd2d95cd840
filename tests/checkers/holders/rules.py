"""The three rules of a lock, checked on the attempts of one round. Each check yields its violations."""

from collections.abc import Iterator
from itertools import pairwise, permutations

from journal import NEVER, Attempt

TOLD = "a holder that runs is told before the next one starts"
ABANDONED = "a lock that no code holds is not renewed"
BUSY = "busy means that another client holds the lock"

# A holder that writes nothing for this long was paused, which only a fencing token can make safe.
PAUSE_SECS = 0.2
# A holder notices a deletion or a release in about a second. The rest is for a loaded machine.
NOTICE_SECS = 5.0
# The oldest knowledge on which "busy" may rest: a response may take three seconds.
KNOWLEDGE_SECS = 3.5


def told(attempts: list[Attempt], members_were_healthy: bool) -> Iterator[str]:
    workers = [attempt for attempt in attempts if attempt.worked]
    for one, other in permutations(workers, 2):
        overlap = one.worked[-1] - other.began
        # A plain deletion starts the next holder at once.
        is_excused = one.deleted < other.began or was_paused(one, other.began)
        if one.began < other.began and overlap > 0 and not is_excused:
            yield f"{TOLD}: {one} worked for {overlap:.3f} s beside {other}"
    for one in workers:
        unaware = min(one.told, one.worked[-1]) - min(one.released, one.deleted)
        if unaware > NOTICE_SECS and one.cut_off == NEVER and members_were_healthy:
            yield f"{TOLD}: {one} worked for {unaware:.1f} s without knowing that its lock was taken away"


def was_paused(attempt: Attempt, moment: float) -> bool:
    """Whether the holder did not run for a while, in the second before `moment`."""
    steps = pairwise([attempt.began, *attempt.worked])
    return any(end - start > PAUSE_SECS and start < moment and end > moment - 1 for start, end in steps)


def abandoned(attempts: list[Attempt]) -> Iterator[str]:
    for attempt in attempts:
        if attempt.vacated == NEVER:
            yield f"{ABANDONED}: the key of {attempt} is still there"


def busy(attempts: list[Attempt]) -> Iterator[str]:
    for one in (attempt for attempt in attempts if attempt.busy < NEVER):
        since = max(one.asked, one.busy - KNOWLEDGE_SECS)
        others = [other for other in attempts if other.holder != one.holder]
        if one.cut_off <= since:
            yield f"{BUSY}: {one} said busy while it reached no member"
        elif not any(other.asked < one.busy and other.vacated > since for other in others):
            yield f"{BUSY}: {one} said busy while the lock was free"
