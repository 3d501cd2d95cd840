"""The guards that a lock object keeps for the threads and tasks that share it, and which of them a caller may release."""

import weakref

from ._blocks import Block, Blocks, Site, runner
from ._holding import Holding


class HeldGuards(Blocks[Holding]):
    """A block may end on any thread, and any thread may release what `acquire` took. But a caller must not free a lock
    under code that still relies on it.
    """

    def __init__(self) -> None:
        super().__init__()
        # Where each thread or task last tried to acquire without success, or released the lock inside its block.
        self._without: dict[weakref.ref[object], Site] = {}

    def attempt(self) -> Site:
        """Notes that the caller is without the lock until `begin` gets the returned site."""
        # Any function may release what `acquire` takes.
        site = Site(whole_stack=True)
        self._note_without(site)
        return site

    def begin(self, site: Site, acquired: Holding, *, scoped: bool = True) -> None:
        super().begin(site, acquired, scoped=scoped)
        if self._without and (caller := site.runner()) is not None:
            self._without.pop(weakref.ref(caller), None)

    def exit(self, taken: list[Block[Holding] | None]) -> Holding | None:
        """The guard of the caller's `with` block. None if it has none."""
        if self._without and (here := self._caller_if_without()) is not None:
            block = self.end(taken, lambda it: it.site.runner == here.runner or here.follows(it.site))
        else:
            block = self.end(taken)
        return None if block is None else block.acquired

    def release(self, taken: list[Block[Holding] | None]) -> Holding | None:
        """The guard that the caller may release. None if there is none."""
        caller, here = runner(), self._caller_if_without()

        def may_end(block: Block[Holding]) -> bool:
            own = block.site.runner() is caller
            if block.scoped:
                # The thread of a pool may have begun the block for an earlier job.
                return own and (here is None or here.follows(block.site))
            # A function that has returned with the lock has handed it on.
            return own or here is None or not block.site.still_runs()

        if (block := self.end(taken, may_end)) is None:
            return None
        if block.scoped:
            self._note_without(Site())
        return block.acquired

    def _note_without(self, site: Site) -> None:
        # The entry ends with its thread or task. A `WeakKeyDictionary` would make each lock object twice as expensive.
        self._without[weakref.ref(runner(), self._without.pop)] = site

    def _caller_if_without(self) -> Site | None:
        """The caller's stack, if one of its functions has gone on without the lock."""
        if (earlier := self._without.get(weakref.ref(runner()))) is None:
            return None
        here = Site(whole_stack=True)
        return here if here.follows(earlier) else None
