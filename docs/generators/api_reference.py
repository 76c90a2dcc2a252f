"""
Render the pages of `api_contents.py` from signatures and docstrings. `docs/generate.py` writes them.

A docstring is Markdown, with three additions:

- Lines of the form `name: text` become a list. Continue an item on indented lines.
- `function()` and `SomeError` need no backticks, and become links if another page describes them.
- `Locks:` and the text after it are for maintainers, and are left out.

If a guide tabulates the options (`Name.table`), the first list only names them and links to that table.

Signatures omit the types of parameters, because many of them are internal aliases.
"""

from __future__ import annotations

import builtins
import inspect
import json
import re
import textwrap
from collections.abc import Iterator
from datetime import timedelta
from inspect import Parameter
from pkgutil import resolve_name
from typing import Any

from generators.api_contents import INDEX, PAGES, Name
from generators.common import ROOT, code_list

SIGNATURE_WIDTH = 80
ERROR_PARAMETERS = {"bare", "unknown"}  # They exist only to explain a wrong call.
ITEM = re.compile(r"^([a-z_][a-z_0-9]*(?:, \w+)*): ")
CODE = re.compile(
    r"""`([^`]+)` | (
        \b[\w.]+\(\) | @\w+                   # function(), @decorator
        | \b(?:[A-Z][a-z]+){2,}\b             # SomeClass
        | \b[A-Z]+(?:_[A-Z]+)+\b              # SOME_SETTING
        | "\w+" | \b(?:None|True|False)\b     # a literal
    )""",
    re.VERBOSE,
)
PROPER_NOUNS = {"AppSignal", "JetStream", "OpenTelemetry", "PgBouncer"}
ASYNC_POINTER = re.compile(r"^(See|Asynchronous version of) `?\w+\(\)`?\.\s*")
PAGE_OF = {name: slug for slug, page in PAGES.items() for name in page.names}


def index() -> str:
    """Return the page that lists all names."""
    names = {slug: ", ".join(f"[{_label(name)}]({_url(name)})" for name in page.names) for slug, page in PAGES.items()}
    names["celery"] = names["celery"] or "None; your code keeps using Celery's API."
    rows = [f"| [{page.title}]({slug}.md) | {names[slug]} |" for slug, page in PAGES.items()]
    table = "\n".join(["| Page | Names |", "| --- | --- |", *rows])
    toctree = "\n".join(["```{toctree}", ":hidden:", "", *PAGES, "```"])
    return f"# Python API\n\n{inspect.cleandoc(INDEX)}\n\n{table}\n\n{toctree}"


def page(slug: str) -> str:
    """Return one page of the reference."""
    contents = PAGES[slug]
    sections = [part for name in contents.names for part in _section(name) if part]
    return "\n\n".join([f"# {contents.title}", inspect.cleandoc(contents.intro), *sections])


def _section(name: Name) -> Iterator[str]:
    module = resolve_name(name.module)
    value = getattr(module, name.name)
    yield f"## {_heading(name)}"
    if inspect.isclass(value):
        yield from _class(name, value)
    else:
        yield from _function(name, module, name.module, name.name)
    if name.aliases:
        paths = [f"django_pgbus.{alias}" for alias in name.aliases.split()]
        assert all(resolve_name(path) is value for path in paths), f"{paths} must be aliases of {name.path}."
        yield f"Also available as {' and '.join(f'`{path}`' for path in paths)}."
    for method in _methods(name, value):
        yield f"### {name.name}.{method}()"
        yield from _function(name, value, name.name, method)


def _class(name: Name, cls: type) -> Iterator[str]:
    if name.importable:
        path = f"class {name.module}.{name.name}"
        yield _block(_signature(name, path, cls) if name.constructor else path)
    text = _without_tabulated_options(name, _docstring(cls))
    if attributes := [member for member in name.members.split() if member not in _methods(name, cls)]:
        ends_with_list = ITEM.match(text.split("\n\n")[-1])
        text += "\n" if ends_with_list else "\n\n"
        text += "\n".join(f"{member}: {_attribute(cls, member)}" for member in attributes)
    yield _prose(name, text)
    if issubclass(cls, BaseException):
        yield f"A subclass of {' and '.join(f'`{base.__name__}`' for base in cls.__bases__)}."


def _methods(name: Name, cls: type) -> list[str]:
    return [member for member in name.members.split() if inspect.isroutine(getattr(cls, member, None))]


def _attribute(cls: type, member: str) -> str:
    """Return the docstring of a property, or the comment beside or above a field."""
    if isinstance(value := getattr(cls, member, None), property):
        text = _docstring(value).removeprefix("Return ")
    else:
        found = re.search(rf"((?:^    #.*\n)*)^    {member}: [^#\n]*(#.*)?", inspect.getsource(cls), re.MULTILINE)
        text = re.sub("#:?", "", found[2] or found[1]) if found else ""
        assert text, f"{cls.__name__}.{member} needs a comment."
    text = " ".join(text.split()).rstrip(".")
    return re.sub(r"^(?!None)[A-Z](?![A-Z])", lambda first: first[0].lower(), text) + "."


def _function(name: Name, owner: Any, prefix: str, attribute: str) -> Iterator[str]:
    """Describe a function or method together with its asynchronous version."""
    function, twin = getattr(owner, attribute), getattr(owner, f"a{attribute}", None)
    text = _docstring(function)
    shown = text if inspect.isclass(owner) else _without_tabulated_options(name, text)
    keyword = (
        "await " if inspect.iscoroutinefunction(function) else "classmethod " if inspect.ismethod(function) else ""
    )
    signature = _signature(name, f"{keyword}{prefix}.{attribute}", function)
    if twin is None or f"a{attribute}" in name.members.split():
        yield from (_block(signature), _prose(name, shown))
        return
    yield from (_block(f"{signature}\nawait {prefix}.a{attribute}(...)"), _prose(name, shown))
    is_ours = twin.__module__.startswith("django_pgbus")  # Django's docstrings differ between its versions.
    if is_ours and (difference := ASYNC_POINTER.sub("", _docstring(twin))) not in ("", text):
        yield f"**`a{attribute}()`:** {_prose(name, difference)}"


def _signature(name: Name, path: str, function: Any) -> str:
    signature = inspect.signature(function)
    parameters = [
        parameter.replace(
            annotation=Parameter.empty,
            default=Parameter.empty if parameter.name in name.required.split() else _default(parameter.default),
        )
        for parameter in signature.parameters.values()
        if parameter.name not in {"self", *ERROR_PARAMETERS, *name.hide.split()}
    ]
    # A caller cannot count positions past a hidden parameter.
    if any(one.name in name.hide.split() for one in list(signature.parameters.values())[: len(parameters)]):
        parameters = [parameter.replace(kind=Parameter.KEYWORD_ONLY) for parameter in parameters]
    listed, result = str(inspect.Signature(parameters))[1:-1], _result(signature.return_annotation)
    if len(line := f"{path}({listed}){result}") <= SIGNATURE_WIDTH:
        return line
    return f"{path}(\n{textwrap.indent(textwrap.fill(listed, SIGNATURE_WIDTH - 4), '    ')}\n){result}"


class _Source(str):
    """Text that a signature shows without quotes."""

    __slots__ = ()
    __repr__ = str.__str__


def _default(value: Any) -> Any:
    if value is Parameter.empty or value is None or type(value) in (bool, int, float, tuple):
        return value
    if isinstance(value, timedelta):
        return _Source(f"timedelta(minutes={value.total_seconds() / 60:g})")
    return _Source(json.dumps(value) if type(value) is str else "...")


def _result(annotation: Any) -> str:
    """Return the arrow and the return type, unless that type has a name that the reader cannot look up."""
    if not isinstance(annotation, str) or annotation == "None":
        return ""
    text = re.sub(r"AnyTaskResult|TaskResult\[P, R\]", "TaskResult", annotation)
    known = {*vars(builtins), *(name.name for name in PAGE_OF), "TaskResult", "datetime"}
    return f" -> {text}" if set(re.findall(r"\w+", text)) <= known else ""


def _docstring(value: Any) -> str:
    assert value.__doc__, f"{value!r} needs a docstring."
    return inspect.cleandoc(value.__doc__).partition("Locks:")[0].strip()


def _without_tabulated_options(name: Name, docstring: str) -> str:
    """Replace the items of the first list that the guide's table describes with one item that links to it."""
    if not name.table:
        return docstring
    options = next(text for text in docstring.split("\n\n") if ITEM.match(text) or text[:3] == "- `")
    lines = re.split(r"\n(?! )", options)
    items = {re.sub("^- |`", "", item.partition(": ")[0]): item for item in lines}
    kept = [items.pop(label) for label in list(items) if set(label.split(", ")) <= set(name.keep.split())]
    labels = ", ".join(items).split(", ")
    guide = (ROOT / "docs" / "guides" / name.table.partition("#")[0]).read_text(encoding="utf-8")
    first_cells = " ".join(re.findall(r"^\|([^|]*)", guide, re.MULTILINE))
    missing = [option for option in labels if f"`{option}`" not in first_cells]
    assert not missing, f"No table in {name.table} has {missing}. Add them there, or to `keep` of {name.path}."
    link = f"- {code_list(labels)}: see [the table of options](../../guides/{name.table})."
    return docstring.replace(options, _list("\n".join([*kept, link])))


def _prose(name: Name, docstring: str) -> str:
    paragraphs = [_list(text) if ITEM.match(text) else text for text in docstring.split("\n\n")]
    return CODE.sub(lambda found: _code(name, found[1] or found[2]), "\n\n".join(paragraphs))


def _list(paragraph: str) -> str:
    lines = paragraph.replace("\n    ", "\n  ").splitlines()
    return "\n".join(ITEM.sub(lambda found: f"- `{found[1].replace(', ', '`, `')}`: ", line) for line in lines)


def _code(within: Name, text: str) -> str:
    """Return `text` as code, with a link if it is a function or class that only another page describes."""
    if text in PROPER_NOUNS:
        return text
    method = text.removesuffix("()")
    targets = [name for name in PAGE_OF if text in (_label(name), f"{name.name}()")]
    if len(targets) != 1 or PAGE_OF[targets[0]] == PAGE_OF[within] or method in within.members.split():
        return f"`{text}`"
    return f"[`{text}`]({_url(targets[0])})"


def _label(name: Name) -> str:
    return name.name if name.name[0].isupper() else f"{'.'.join(name.path.split('.')[-2:])}()"


def _heading(name: Name) -> str:
    """Return the heading. The word "class" keeps the anchors of `Debounce` and `debounce()` apart."""
    return f"class {name.name}" if name.name[0].isupper() else _label(name)


def _url(name: Name) -> str:
    return f"{PAGE_OF[name]}.md#{re.sub('[.()]', '', _heading(name)).lower().replace(' ', '-')}"


def _block(text: str) -> str:
    return f"```text\n{text}\n```"
