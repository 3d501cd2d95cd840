from collections.abc import Callable
from typing import Any

from ._blocks import CallSite

class CancelledOnLoss:
    def __init__(self, native: Any, given_up: Callable[[], bool]) -> None: ...
    def end(self, error: BaseException | None) -> bool: ...

def warn_of_abandoned_thread(error: BaseException | None, held: object, place: CallSite) -> None: ...
