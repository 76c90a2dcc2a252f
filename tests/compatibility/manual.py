"""Decide whether the manual documents a name."""

import re
from typing import NamedTuple

CODE = re.compile(r"```.*?```|`[^`]+`", re.DOTALL)
WORD = re.compile(r"\w+")
# These describe internals or history, or are build output.
NOT_IN_MANUAL = ("architecture", "contributing", "changelog.md", "_build")


class Page(NamedTuple):
    words: set[str]
    code: set[str]  # the words in code spans and code blocks


def read_manual(checkout):
    docs = checkout / "docs"
    pages = [page for page in docs.rglob("*.md") if page.relative_to(docs).parts[0] not in NOT_IN_MANUAL]
    texts = (page.read_text("utf-8") for page in (checkout / "README.md", *pages))
    return [Page(set(WORD.findall(text)), set(WORD.findall(" ".join(CODE.findall(text))))) for text in texts]


def is_documented(name, manual):
    """
    Return True if one page shows a name of the surface, such as "setting BROKERS.TOKEN", with what it belongs to.

    A Python name must appear as code, together with its module, class or function.
    """
    kind, _, path = name.partition(" ")
    path = re.sub(r"^django_pgbus\.|\(\)\.result|\.__\w+__|\(\*.*\)", "", path)  # A page need not spell these out.
    words = WORD.findall(path)
    if kind == "python":
        return any(page.code.issuperset(words[-2:]) for page in manual)
    return any(page.words.issuperset(words) for page in manual)
