"""Warns when the application drops a lock, leadership, session or registration that it has not released."""

import sys
import warnings

from ._blocks import CallSite
from ._errors import DroppedWarning


class WarnsOnDrop:
    """Something that lasts only while the application keeps a reference to it."""

    # Where it was acquired. None once dropping it is no mistake.
    _place: CallSite | None = None

    def _dropped(self) -> str | None:
        """What dropping it does. None if it has ended already."""
        raise NotImplementedError

    def _release_in_background(self) -> object:
        """Releases it in the background. May be called again."""
        raise NotImplementedError

    def __del__(self) -> None:
        if self._place is not None and not sys.is_finalizing() and (effect := self._dropped()) is not None:
            advice = "keep the result of this call until you release it, or use it in a `with` block"
            warnings.warn_explicit(
                f"{effect}, because no reference to it is left: {advice}", DroppedWarning, *self._place
            )
