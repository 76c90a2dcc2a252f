"""
Find the public names that exist only as arguments of calls: signal arguments and check ids.

No object declares these, so this module searches the syntax trees of the whole package. Their location does not matter.
"""

import ast
import re
from pathlib import Path

import django_pgbus


def describe():
    """Yield (name, facts) pairs."""
    sent = {}
    for file in Path(django_pgbus.__file__).parent.rglob("*.py"):
        source = file.read_text(encoding="utf-8")
        if not re.search(r"send_robust|pgbus\.[EWI]\d", source):  # Parsing every file would take seconds.
            continue
        nodes = list(ast.walk(ast.parse(source)))
        for node in nodes:
            if isinstance(node, ast.Constant) and re.fullmatch(r"pgbus\.[EWI]\d{3}", str(node.value)):
                yield f"check {node.value}", []
            if isinstance(node, ast.Call):
                for method in (
                    node.func,
                    *node.args[:1],
                ):  # Called directly, or passed to a wrapper with its arguments.
                    if isinstance(method, ast.Attribute) and method.attr in ("send_robust", "asend_robust"):
                        sent.setdefault(name_of(method.value), []).append(keyword_names(node, nodes) - {"sender"})
    for name, calls in sent.items():
        if hasattr(django_pgbus.signals, name):
            yield f"signal {name}", set.intersection(*calls)  # A receiver can rely only on what every sender passes.


def name_of(node):
    return getattr(node, "attr", None) or getattr(node, "id", "")


def keyword_names(call, nodes):
    names = set()
    for keyword in call.keywords:
        names |= {keyword.arg} if keyword.arg else dict_keys(keyword.value, nodes)
    return names


def dict_keys(node, nodes):
    """Return the keys behind `**node`: a dict, a variable that holds one, or a function of the module that returns one."""
    if isinstance(node, ast.Dict):
        pairs = zip(node.keys, node.values, strict=True)
        return set().union(*({key.value} if key else dict_keys(value, nodes) for key, value in pairs))
    if isinstance(node, ast.Name):
        assignments = [
            other
            for other in nodes
            if isinstance(other, ast.Assign | ast.AnnAssign)
            and other.lineno < node.lineno
            and name_of(getattr(other, "target", None) or other.targets[0]) == node.id
        ]
        return dict_keys(max(assignments, key=lambda other: other.lineno).value, nodes) if assignments else set()
    if isinstance(node, ast.Call):
        for other in nodes:
            if isinstance(other, ast.FunctionDef) and other.name == name_of(node.func):
                return dict_keys(getattr(other.body[-1], "value", None), nodes)
    return set()
