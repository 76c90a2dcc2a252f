"""Find the attributes of other libraries that the package replaces, and the private names and internals that it uses."""

from __future__ import annotations

import ast
import re
import sys
from functools import cache, lru_cache
from pathlib import Path
from types import FunctionType

PACKAGE = Path(__file__).parents[2] / "django_pgbus"
# Django and Python document these.
DOCUMENTED = {"_meta", "_default_manager", "_base_manager", "_replace", "_asdict", "_fields", "_make", "_exit"}
# Private names of the package that one of its modules reads from another.
OWN = {"_at", "_text", "_create_jobs", "_failed", "_had_stored_outcome"}
# Names that lead to internals without an underscore, by kind.
INTERNALS = {
    "frames": r"currentframe|_getframe|_current_frames|get(outer|inner)frames|(walk|extract)_stack|f_(back|code|globals)"
    r"|(tb|cr|gi|ag)_frame|inspect\.(stack|trace)|sys\.set(trace|profile)",
    "locals": r"f_locals|getargvalues|get(coroutine|generator)locals|getclosurevars|__closure__|__globals__",
    "bytecode": r"dis|__code__|co_(names|consts|code|varnames|freevars|flags)",
    "logging": r"addFilter|removeFilter|setLogRecordFactory|setLoggerClass|filters\.(append|insert|extend)",
    "command": r"get_current_context",
}
# Source text does not tell who owns an object. Assigning a function, or one of these attributes, counts as replacing.
REPLACEABLE = {"backend", "run", "wait", "filters", "handlers", "formatter", "cursor_factory", "__call__", "__class__"}
# psycopg documents these modules and their classes, but not every function in them.
DOCUMENTED_PSYCOPG = (
    r"psycopg(\.(abc|adapt|conninfo|errors|pq|rows|sql))?(\.([A-Z].*|connect|\w+_row|__version__|__impl__))?"
)


def is_ours(value):
    """Return whether a value is a function of the package, or a descriptor that holds one."""
    if type(value) is FunctionType:
        files = (value.__code__.co_filename, value.__globals__.get("__file__") or "")
        return any(file.startswith(str(PACKAGE)) for file in files)
    if type(value) in {staticmethod, classmethod}:
        return is_ours(value.__func__)
    return type(value) is property and (is_ours(value.fget) or is_ours(value.fset))


def replaced_attributes():
    """Return the attributes of the loaded foreign modules and their classes that hold the package's code."""
    found = set()
    for module_name, module in list(sys.modules.items()):
        if module_name.partition(".")[0] in {"django_pgbus", "tests", "__main__", "__mp_main__"}:
            continue
        for name, value in list(getattr(module, "__dict__", {}).items()):
            if is_ours(value):
                found.add((id(module), name))
            elif issubclass(type(value), type) and not str(value.__module__).startswith("django_pgbus"):
                found |= {(id(value), attribute) for attribute, each in vars(value).items() if is_ours(each)}
    return found


def parse_package():
    return {path.relative_to(PACKAGE).as_posix(): ast.parse(path.read_text()) for path in sorted(PACKAGE.rglob("*.py"))}


@lru_cache(maxsize=1)
def nodes_of(tree):
    return list(ast.walk(tree))


def source_of(node):
    """Do as `ast.unparse()`, which is slow, also for the dotted names that most nodes are."""
    if isinstance(node, ast.Attribute):
        return f"{source_of(node.value)}.{node.attr}"
    return node.id if isinstance(node, ast.Name) else ast.unparse(node)


def is_private(name):
    return isinstance(name, str) and bool(re.fullmatch(r"_[A-Za-z]\w*", name)) and name not in DOCUMENTED | OWN


def imported_names(tree):
    """Return the names that a module imports from other libraries."""
    names = set()
    for node in nodes_of(tree):
        if isinstance(node, ast.Import):
            names |= {(one.asname or one.name).partition(".")[0] for one in node.names if "pgbus" not in one.name}
        elif isinstance(node, ast.ImportFrom) and not node.level and not node.module.startswith("django_pgbus"):
            names |= {one.asname or one.name for one in node.names}
    return names


def root_of(node):
    while isinstance(node, ast.Attribute):
        node = node.value
    return node.id if isinstance(node, ast.Name) else None


def assignments(trees):
    """Return the assignments to attributes of what a module has imported from another library."""
    found = set()
    for path, tree in trees.items():
        foreign = imported_names(tree)
        for node in nodes_of(tree):
            if isinstance(node, ast.Attribute) and not isinstance(node.ctx, ast.Load) and root_of(node) in foreign:
                found.add(f"{path} {source_of(node)}")
            elif isinstance(node, ast.Call) and root_of(node.func) == "setattr" and root_of(node.args[0]) in foreign:
                found.add(f"{path} {source_of(node.args[0])}.*")
    return found


def defined_names(tree):
    """Return the attributes that a module defines: its functions, classes, class variables and `self` attributes."""
    names = set()
    for node in nodes_of(tree):
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)):
            names.add(node.name)
        elif isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
            names.add(node.id)
        elif isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store) and root_of(node) in {"self", "cls"}:
            names.add(node.attr)
    return names


def private_names(trees):
    """Return "module name" for each private name that the package uses but that is not its own."""
    found, defined = set(), {path: defined_names(tree) for path, tree in trees.items()}
    anywhere = set().union(*defined.values())
    for path, tree in trees.items():
        foreign, names = imported_names(tree), set()
        for node in nodes_of(tree):
            if isinstance(node, ast.Attribute):
                own = anywhere if source_of(node.value) in {"self", "cls"} else defined[path]
                if root_of(node) in foreign or source_of(node.value) == "super()" or node.attr not in own:
                    names.add(node.attr)
            elif isinstance(node, ast.ImportFrom) and not node.level and not node.module.startswith("django_pgbus"):
                names |= {*node.module.split("."), *(one.name for one in node.names)}
            elif isinstance(node, ast.Import):
                names |= {part for one in node.names for part in one.name.split(".")}
            elif isinstance(node, ast.Call) and re.search(r"(get|has|set|del)attr(__)?$", source_of(node.func)):
                names |= {one.value for one in node.args[1:2] if isinstance(one, ast.Constant)}
            elif isinstance(node, ast.Subscript) and isinstance(node.slice, ast.Constant):
                names.add(node.slice.value)
        found |= {f"{path} {name}" for name in names if is_private(name)}
    return found


def hooks(trees):
    """Return "kind module name" for each use of frames, locals, bytecode, log filters and similar internals."""
    found = set()
    for path, tree in trees.items():
        for name in used_names(tree):
            found |= {f"{kind} {path} {internal}" for kind, internal in internals_in(name)}
            if re.match(r"psycopg(_c|_binary)?\b", name) and not re.fullmatch(DOCUMENTED_PSYCOPG, name):
                found.add(f"psycopg {path} {name}")
        found |= {f"replaces {path} {name}" for name in replaced_on_objects(tree)}
    return found


@cache
def internals_in(name):
    matches = {kind: re.search(rf"(?:^|\.)({pattern})$", name) for kind, pattern in INTERNALS.items()}
    return [(kind, match[1]) for kind, match in matches.items() if match]


def used_names(tree):
    """Return the dotted names that a module imports or reads, with its imports resolved."""
    names, imported = set(), {}
    for node in nodes_of(tree):
        if isinstance(node, ast.Import):
            imported |= {one.asname or one.name: one.name for one in node.names}
        elif isinstance(node, ast.ImportFrom):
            names.add(node.module or "")
            imported |= {one.asname or one.name: f"{node.module}.{one.name}" for one in node.names}
    for node in nodes_of(tree):
        if isinstance(node, ast.Attribute):
            first, _, rest = source_of(node).partition(".")
            names.add(f"{imported.get(first, first)}.{rest}")
        elif isinstance(node, ast.Call) and re.search(r"(getattr|attrgetter|import_module)$", source_of(node.func)):
            names |= {str(one.value) for one in node.args if isinstance(one, ast.Constant)}
    return names | set(imported.values())


def replaced_on_objects(tree):
    """Return the attributes that a module replaces on objects other than `self` and the package's modules and classes."""
    own = {"self", "cls"} | {node.name for node in nodes_of(tree) if isinstance(node, ast.ClassDef)}
    for node in nodes_of(tree):
        if isinstance(node, ast.ImportFrom) and (node.level or node.module.startswith("django_pgbus")):
            own |= {one.asname or one.name for one in node.names}
    methods = {each for node in nodes_of(tree) if isinstance(node, ast.ClassDef) for each in node.body}
    definitions = (node for node in nodes_of(tree) if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)))
    functions = {node.name for node in definitions if node not in methods}
    names = set()
    for owner, name, value in attribute_assignments(tree):
        is_function = value in functions or re.match(r"lambda\b|(\w+\.)?(wraps|partial|MethodType)\(", value)
        if owner not in {"self", "cls"} and (name in REPLACEABLE or (is_function and owner.split(".")[0] not in own)):
            names.add(name)
    return names


def attribute_assignments(tree):
    """Yield the source of the object, the attribute and the value of each assignment to an attribute."""
    for node in nodes_of(tree):
        if isinstance(node, (ast.Assign, ast.AugAssign, ast.AnnAssign)) and node.value:
            for target in ast.walk(node):
                if isinstance(target, ast.Attribute) and isinstance(target.ctx, ast.Store):
                    yield source_of(target.value), target.attr, source_of(node.value)
        elif isinstance(node, ast.Call) and root_of(node.func) == "setattr":
            owner, name, value = node.args
            yield source_of(owner), name.value if isinstance(name, ast.Constant) else "*", source_of(value)
