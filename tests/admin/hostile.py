"""Values that a page must escape."""

from __future__ import annotations

from typing import Final

CONTROLS: Final = "\x1b\x9b\u202e"  # C0, C1 and a bidirectional override
EVIL: Final = CONTROLS + """"'><script>alert(1)</script><img src=x onerror=alert(2)>&amp"""
SHORT = "<script>x</script>"
