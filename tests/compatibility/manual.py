"""Decide whether the manual documents a Python name."""

import re

CODE = re.compile(r"```.*?```|`[^`]+`", re.DOTALL)
WORD = re.compile(r"\w+")
# These describe internals or history, or are build output.
NOT_IN_MANUAL = ("architecture", "contributing", "changelog.md", "_build")


def read_manual(checkout):
    """Return, for each page of the manual, the set of words in its code spans and code blocks."""
    docs = checkout / "docs"
    pages = [page for page in docs.rglob("*.md") if page.relative_to(docs).parts[0] not in NOT_IN_MANUAL]
    texts = (page.read_text("utf-8") for page in (checkout / "README.md", *pages))
    return [set(WORD.findall(" ".join(CODE.findall(text)))) for text in texts]


def is_documented(path, manual):
    """Return True if one page shows the name as code, together with the module, class or function that it belongs to."""
    path = re.sub(r"^django_pgbus\.|\(\)\.result|\.__\w+__|\(\*.*\)", "", path)  # A page need not spell these out.
    words = set(WORD.findall(path)[-2:])
    return any(words <= page for page in manual)
