"""Change code or SQL by its text, without silently changing nothing."""


def replaced(text: str, old: str, new: str, count: int = -1) -> str:
    """Like `str.replace()`, but raise if `old` is missing. `@fails_if` would take an AssertionError for success."""
    if old not in text:
        raise LookupError(f"Expected {old!r} in {text!r}.")
    return text.replace(old, new, count)
