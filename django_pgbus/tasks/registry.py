"""The tasks that this process has imported, and their rules. `@task` records them, and `declarations.py` describes them."""

from __future__ import annotations

from collections import defaultdict
from typing import Any

# The module of each imported task, by the task's path.
task_modules: dict[str, str] = {}
# The `Rule` objects of those tasks, by option and task path. System checks look for conflicts between them.
task_rules: defaultdict[str, dict[str, Any]] = defaultdict(dict)
