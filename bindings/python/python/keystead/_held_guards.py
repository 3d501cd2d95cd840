"""The guards that a lock object keeps for the threads and tasks that share it, and which of them a caller may release."""

import weakref
from typing import Any

from ._blocks import Block, Blocks, Site, runner


class HeldGuards(Blocks[Any]):
    """A block may end on any thread, and any thread may release what `acquire` took. But a caller must not free a lock
    under code that still relies on it.
    """

    def __init__(self) -> None:
        super().__init__()
        # Where each thread or task last tried to acquire without success, or released the lock inside its block.
        self._without: weakref.WeakKeyDictionary[object, Site] = weakref.WeakKeyDictionary()

    def attempt(self) -> Site:
        """Notes that the caller is without the lock until `begin` gets the returned site."""
        site = self._without[runner()] = Site()
        return site

    def begin(self, site: Site, acquired: Any, *, scoped: bool = True) -> None:
        super().begin(site, acquired, scoped=scoped)
        if (caller := site.runner()) is not None:
            self._without.pop(caller, None)

    def exit(self, taken: list[Block[Any] | None]) -> Any:
        """The guard of the caller's `with` block. None if it has none."""
        if runner() not in self._without:
            block = self.end(taken)
        else:
            here = Site()
            without = self._is_without(here)
            block = self.end(taken, lambda it: not without or it.site.runner == here.runner or here.follows(it.site))
        return block and block.acquired

    def release(self, taken: list[Block[Any] | None]) -> Any:
        """The guard that the caller may release. None if there is none."""
        here = Site()
        without = self._is_without(here)

        def may_end(block: Block[Any]) -> bool:
            own = block.site.runner == here.runner
            if block.scoped:
                # The thread of a pool may have begun the block for an earlier job.
                return own and (not without or here.follows(block.site))
            # A function that has returned with the lock has handed it on.
            return own or not without or not block.site.still_runs()

        block = self.end(taken, may_end)
        if block and block.scoped:
            self._without[runner()] = here
        return block and block.acquired

    def _is_without(self, here: Site) -> bool:
        earlier = self._without.get(runner())
        return earlier is not None and here.follows(earlier)
