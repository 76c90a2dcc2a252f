"""The tasks that this process has imported, and their rules. `@task` records them, and `declarations.py` describes them."""

from __future__ import annotations

from collections import defaultdict
from typing import Any

task_modules: dict[str, str] = {}  # {"shop.tasks.charge": "shop.tasks"}
# {"limit": {"shop.tasks.charge": Limit(...)}}. System checks look for conflicts between the rules of different tasks.
task_rules: defaultdict[str, dict[str, Any]] = defaultdict(dict)
