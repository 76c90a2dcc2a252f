"""Count the emails that the shop has sent."""

from __future__ import annotations

import re
from collections import Counter
from pathlib import Path


def mailed(folder: Path, about: str = "order") -> Counter[int]:
    """
    Count the emails in the file backend's folder by the number in their Message-ID.

    `about` selects the kind of email: "order", "import" or "welcome".
    """
    message_id = re.compile(rf"^Message-ID: <{about}-(\d+)@shop\.example\.com>".encode(), re.MULTILINE)
    return Counter(
        int(number) for file in sorted(folder.glob("*.log")) for number in message_id.findall(file.read_bytes())
    )
