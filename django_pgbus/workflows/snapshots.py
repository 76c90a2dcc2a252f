"""
Copy the objects that are attached to a step's error into a value that can be stored, and rebuild them.

Nothing is pickled. An object is stored as the path of its class and its attributes, and is rebuilt without its constructor.
A stored value is a node: a plain value, a list or dict of nodes, or a dict whose `TAG` key gives its kind:

    bytes, str, float   "value": Base64 for the first two, or the text of a float that JSON lacks
    class, enum         "classes", the paths of a class and its bases; for an enum also the member's "name" and "value"
    object              "classes", "attributes", the "items" of its built-in base, and "local" if it cannot be imported
    error               "classes", "attributes", "args" (or a group's "message" and "group"), its "str" and "cause"
    self                a reference to the error that contains it
    unstored            "classes", and the "reason" why the value was left out. It is rebuilt as an `Unstored`.

An object or unstored value also has "true", which says that all instances of its class are truthy. Nodes are stored data:
add new kinds, but never change one.
"""

from __future__ import annotations

import base64
import contextlib
import math
import re
from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator
from contextvars import ContextVar
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from pkgutil import resolve_name
from types import MemberDescriptorType, SimpleNamespace
from typing import Any, Final, NoReturn, cast
from uuid import UUID

import psycopg
from django.utils.datastructures import MultiValueDict
from django.utils.functional import Promise

from django_pgbus.exceptions import InvalidPayload, WorkflowError
from django_pgbus.runtime.execution import scope
from django_pgbus.runtime.execution.timeouts import INTERRUPTS
from django_pgbus.tasks.credentials import is_certain_credential
from django_pgbus.workflows.run import encode_value

TAG: Final = "$"
MAX_DEPTH: Final = 12
MAX_NODES: Final = 5000

# Estimates of how much JSON each of these takes, apart from its own text.
_LITERAL_BYTES: Final = 6
_SCALAR_BYTES: Final = 8
_CLASS_BYTES: Final = 60
_UNSTORED_BYTES: Final = 80

_SCALARS: Final = (type(None), bool, int, float, str, UUID, Decimal, date, datetime, time, timedelta)
# The built-in classes whose state can be read and restored. A subclass comes before its base.
_BASES: Final = (OrderedDict, dict, list, tuple, set, frozenset, str, int, float, SimpleNamespace, object)
_IMMUTABLE_TYPE: Final = 1 << 8  # Py_TPFLAGS_IMMUTABLETYPE, which classes written in C have
# An object under one of these attribute names is not stored, because it may hold credentials or connections. `obj` is the
# object on which an AttributeError occurred, which can be anything.
_CLIENT: Final = re.compile(r"_*(client|conn|connection|obj|pool|request[eo]r|session)")
# A request carries credentials, so an object with one of these names keeps only the attributes `method` and `url`. This
# does not filter the items of a dict or list.
REQUEST: Final = re.compile(r"_*(next_?)?(req|request|request_info)|_next")
REQUEST_ATTRIBUTES: Final = frozenset({"method", "url"})

_is_suppressing: Final[ContextVar[bool]] = ContextVar("pgbus_probing_error", default=False)


class SuppressUserErrors:
    """Guards a block that runs the project's code. Using an `Unstored` in it does not end the job."""

    def __enter__(self) -> None:
        self._token = _is_suppressing.set(True)

    def __exit__(self, kind: object, error: BaseException | None, frames: object) -> bool:
        _is_suppressing.reset(self._token)
        return isinstance(error, Exception) and not isinstance(error, INTERRUPTS)


class Unstored:
    """
    Takes the place of a value that could not be stored. Using it raises a WorkflowError that names it.

    That is no AttributeError, so getattr() and hasattr() do not hide it, and it ends the job even if it is caught. The tests
    whose original result is known still give it: `is None`, isinstance(), and truth if the class does not define it.
    """

    def __init__(self, path: str, node: dict[str, Any]) -> None:
        self.__path = path
        self.__node = node

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        return next(filter(None, map(resolve_class, self.__node["classes"])), Unstored)

    def __repr__(self) -> str:
        return str(self.__node.get("repr", f"<{self.__path} was not stored>"))

    def __str__(self) -> str:
        if "str" not in self.__node:
            raise self.__error()  # This does not end the job, because logging calls str() and handles its errors.
        return str(self.__node["str"])

    def __bool__(self) -> bool:
        return bool(self.__node["true"] or self.__refuse())

    def __getattr__(self, name: str) -> Any:
        if name.startswith(("__", "_Unstored__")):  # Python and debugging tools probe for special names.
            raise AttributeError(name)
        self.__refuse()

    def __error(self) -> WorkflowError:
        return WorkflowError(
            f"{self.__path} ({self.__node['classes'][0]}) was not stored with the step's error, because "
            f"{self.__node['reason']}. Read it inside the step, and return or raise what the workflow needs."
        )

    def __refuse(self, *args: Any, **kwargs: Any) -> NoReturn:
        error, job = self.__error(), scope.running_job()
        if job is not None and job.step_state is not None and not _is_suppressing.get():
            job.step_state.halt_and_raise(error)
        raise error

    __eq__ = __ne__ = __lt__ = __le__ = __gt__ = __ge__ = __hash__ = __call__ = __refuse
    __len__ = __iter__ = __contains__ = __getitem__ = __int__ = __float__ = __index__ = __bytes__ = __refuse
    __add__ = __radd__ = __sub__ = __rsub__ = __mul__ = __rmul__ = __truediv__ = __enter__ = __exit__ = __refuse


class Snapshot:
    """Converts the values of one error to nodes, until `size` bytes or `MAX_NODES` values are used up."""

    def __init__(self, size: int) -> None:
        self._bytes_left = size
        self._nodes_left = MAX_NODES
        self._ancestors: list[object] = []  # the values that contain the current one, outermost first

    def node(self, value: Any, name: object = None, *, is_secret: bool = False) -> Any:
        """Return the node for a value. `name` is the attribute, key or header under which it was found."""
        kind = type(value)
        if value is None or kind is bool:
            self._bytes_left -= _LITERAL_BYTES
            return value
        if isinstance(name, bytes):
            name = name.decode("latin-1")
        elif not isinstance(name, str):
            name = ""
        if kind is list and name.endswith("password") and not isinstance(self._ancestors[-1], MultiValueDict):
            name = ""  # These are the validation errors of a password field. In a MultiValueDict, they are its values.
        if (
            is_secret
            or is_certain_credential(name)
            or (_CLIENT.fullmatch(name) and kind not in (*_SCALARS, dict, list))
        ):
            return self._unstored(value, "it may hold a secret")
        # An error can contain itself, directly or in a list, as a ValidationError does in its `error_list`.
        parent = next((ancestor for ancestor in reversed(self._ancestors) if type(ancestor) is not list), None)
        if issubclass(kind, BaseException) and value is parent:
            return {TAG: "self"}
        self._nodes_left -= 1
        if self._nodes_left < 0 or self._bytes_left <= 0:
            return self._unstored(value, "the error is too large")
        with SuppressUserErrors():
            return self._convert(value, is_request=bool(REQUEST.fullmatch(name)))
        return self._unstored(value, "its type cannot be stored")

    def _convert(self, value: Any, *, is_request: bool) -> Any:
        kind = type(value)
        if issubclass(kind, Promise):
            value = str(value)
            kind = str
        if kind in _SCALARS or kind is bytes:
            return self._scalar(value)
        if issubclass(kind, Enum):
            return {TAG: "enum", "classes": self.classes(kind), "name": value.name, "value": self.node(value.value)}
        if issubclass(kind, type):
            return {TAG: "class", "classes": self.classes(value)}
        # Lists are exempt from the check for cycles. A ValidationError can share its `error_list` with the error that
        # contains it, and both need the list. MAX_DEPTH still ends a true cycle.
        if len(self._ancestors) >= MAX_DEPTH or (
            kind is not list and any(value is ancestor for ancestor in self._ancestors)
        ):
            return self._unstored(value, "it is nested too deeply or contains itself")
        if issubclass(kind, BaseException):
            return self.error(value)
        return self._object(value, is_request=is_request)

    def _object(self, value: Any, *, is_request: bool) -> Any:
        kind = type(value)
        base = _built_in_base(kind)
        if not _can_be_rebuilt(kind):
            return self._unstored(value, "its type cannot be stored")
        if issubclass(base, (dict, list, tuple, set, frozenset)) and len(value) > self._nodes_left:
            return self._unstored(value, "the error is too large")
        # Of an HTTP request, only the attributes `method` and `url` are stored, because the rest carries credentials. A
        # tuple's items cannot be picked by name, so none of it is stored.
        if is_request and base is tuple:
            return self._unstored(value, "it may hold a secret")
        with self._inside(value):
            items = self._items(value, base)
            if kind is list:
                return items
            # A dict is a node by itself if JSON can hold its keys, and none of them looks like a tag.
            if kind is dict and all(type(key) is str and key != TAG for key, _ in items):
                return dict(items)
            attributes = self._attributes(value, is_request=is_request)
        is_truthy = _is_always_truthy(kind)
        node = {
            TAG: "object",
            "classes": self.classes(kind),
            "items": items,
            "attributes": attributes,
            "true": is_truthy,
        }
        return node if resolve_class(class_path(kind)) is kind else {**node, "local": True}

    def _scalar(self, value: Any) -> Any:
        size = _SCALAR_BYTES + _encoded_length(value)
        if size > self._bytes_left:
            return self._unstored(value, "the error is too large")
        self._bytes_left -= size
        if type(value) is bytes:
            return {TAG: "bytes", "value": base64.b64encode(value).decode()}
        if type(value) is float and not math.isfinite(value):
            return {TAG: "float", "value": str(value)}
        try:
            encode_value(value, "error")
        except InvalidPayload:
            if type(value) is not str:
                raise
            # The text has a character that the database cannot store.
            return {TAG: "str", "value": base64.b64encode(value.encode(errors="surrogatepass")).decode()}
        return value

    def _items(self, value: Any, base: Any) -> Any:
        """Return what the built-in `base` holds, read with its methods, which a subclass cannot have overridden."""
        if base in {dict, OrderedDict}:
            return [[self.node(key), self.node(element, key)] for key, element in base.items(value)]
        if base is tuple and len(value) in {2, 3} and type(value[0]) in {str, bytes}:
            # This may be a header, whose name decides whether its value is a secret.
            return [*map(self.node, value[:-1]), self.node(value[-1], value[0])]
        if base in {list, tuple, set, frozenset}:
            return [self.node(element) for element in base.__iter__(value)]
        if base in {str, int, float}:
            return self.node(base.__getnewargs__(value)[0])  # the plain string or number
        return None

    def _attributes(self, value: Any, *, is_request: bool = False) -> dict[str, Any]:
        attributes = {}
        for kind in type(value).__mro__:
            for name, member in vars(kind).items():  # slots, such as OSError.errno
                if isinstance(member, MemberDescriptorType) and not name.startswith("__"):
                    with contextlib.suppress(AttributeError):
                        # Setting an unused slot of a built-in exception to None would change its message.
                        if (attribute := member.__get__(value)) is not None or kind.__module__ != "builtins":
                            attributes[name] = attribute
        with contextlib.suppress(AttributeError):
            attributes |= object.__getattribute__(value, "__dict__")
        if isinstance(value, BaseExceptionGroup):  # `error()` stores these two separately.
            del attributes["exceptions"], attributes["message"]
        if isinstance(value, psycopg.Error) and (read := getattr(attributes.get("_info"), "error_field", None)):
            # `_info` is the server's reply, a C object that cannot be stored. Replace it with a dict of its fields, as
            # psycopg does when pickling, so that `error.diag` works on the rebuilt error.
            attributes["_info"] = {int(field): read(field) for field in psycopg.pq.DiagnosticField}
        # Scalars go first, so that a large object cannot use up their share of the limits.
        return {
            name: self.node(attribute, name, is_secret=is_request and name not in REQUEST_ATTRIBUTES)
            for name, attribute in sorted(attributes.items(), key=lambda item: type(item[1]) not in _SCALARS)
        }

    def error(self, error: BaseException) -> dict[str, Any]:
        """Unlike `node()`, convert an exception even if the limits are used up, so that its classes are always stored."""
        node: dict[str, Any] = {TAG: "error", "classes": self.classes(type(error))}
        with self._inside(error):
            if isinstance(error, BaseExceptionGroup):
                node["message"] = self.node(error.message)
                node["group"] = [self.error(member) for member in error.exceptions]
            else:
                node["args"] = [self._argument(argument) for argument in error.args]
            node["attributes"] = self._attributes(error)
            if type(text := self._text(str, error)) is str:
                node["str"] = text
            if error.__cause__ is not None:
                node["cause"] = self.node(error.__cause__)
        return node

    def _argument(self, value: Any) -> Any:
        """Return the node for a member of `args`. It keeps its text in any case, because the message is made of that."""
        node = self.node(value)
        if isinstance(node, dict) and (node.get(TAG) == "unstored" or (TAG in node and "local" in node)):
            for to_text in (str, repr):
                if type(text := self._text(to_text, value)) is str:
                    node[to_text.__name__] = text
        return node

    def _text(self, to_text: Callable[[Any], str], value: Any) -> Any:
        """Return the node for a value's text, which is a string unless it cannot be stored as one. None after an error."""
        with SuppressUserErrors():
            # str() and repr() can return a subclass, such as SafeString, but a node must be a plain string.
            return self._scalar(str.__str__(to_text(value)))
        return None

    def _unstored(self, value: Any, reason: str) -> dict[str, Any]:
        # A rebuilt error can be stored again. Its `Unstored` values then keep the class of the value that each stands for.
        kind = value.__class__ if type(value) is Unstored else type(value)
        is_truthy = _is_always_truthy(kind)
        self._bytes_left -= _UNSTORED_BYTES
        return {TAG: "unstored", "classes": self.classes(kind), "reason": reason, "true": is_truthy}

    def classes(self, kind: type) -> list[str]:
        """Return the paths of a class and its bases."""
        paths = [class_path(base) for base in kind.__mro__[:-1] or [kind]]
        self._bytes_left -= _CLASS_BYTES + sum(map(len, paths))
        return paths

    @contextlib.contextmanager
    def _inside(self, value: object) -> Iterator[None]:
        self._ancestors.append(value)
        try:
            yield
        finally:
            self._ancestors.pop()


def _encoded_length(scalar: Any) -> int:
    if type(scalar) is bytes:
        return len(scalar) * 4 // 3  # as Base64
    return len(str(scalar).encode(errors="surrogatepass"))


def _built_in_base(kind: type) -> Any:
    return next(base for base in _BASES if issubclass(kind, base))


def _can_be_rebuilt(kind: type) -> bool:
    # A class that is written in C has state that its attributes do not show. One with __del__() may own a resource.
    has_base_in_c = any(base.__flags__ & _IMMUTABLE_TYPE and base not in _BASES for base in kind.__mro__)
    return not (has_base_in_c or hasattr(kind, "__del__") or kind in {object, Unstored})


def _is_always_truthy(kind: type) -> bool:
    return not (hasattr(kind, "__bool__") or hasattr(kind, "__len__"))


def rebuild(node: Any, path: str, parent: object = None) -> Any:
    """Return the value that a node describes. `path` names it in errors, and `parent` is the enclosing object."""
    if isinstance(node, list):
        return [rebuild(element, f"{path}[{index}]", parent) for index, element in enumerate(node)]
    if not isinstance(node, dict):
        return node
    if TAG not in node:  # A "self" node is written only directly in an error or its lists, so a dict needs no `parent`.
        return {key: rebuild(element, f"{path}[{key!r}]") for key, element in node.items()}
    with SuppressUserErrors():
        match node[TAG]:
            case "self":
                return parent
            case "bytes":
                return base64.b64decode(node["value"])
            case "str":
                return base64.b64decode(node["value"]).decode(errors="surrogatepass")
            case "float":
                return float(node["value"])
            case "class":
                return resolve_name(node["classes"][0])
            case "enum":
                kind = resolve_name(node["classes"][0])
                return kind[node["name"]] if node["name"] in kind.__members__ else kind(rebuild(node["value"], path))
            case "error":
                return rebuild_error(node, path)
            case "object" if "local" not in node:
                return _rebuild_object(node, path)
    return _stand_in(node, path)


def _stand_in(node: dict[str, Any], path: str) -> Unstored:
    """Replace a value that was not stored, is of a kind unknown to this release, or could not be rebuilt."""
    defaults = {"classes": ["?"], "reason": "its class cannot be imported or has changed", "true": False}
    stand_in = Unstored(path, defaults | node)
    _set_attributes(stand_in, node, path)
    return stand_in


def _rebuild_object(node: dict[str, Any], path: str) -> Any:
    kind = resolve_name(node["classes"][0])
    base = _built_in_base(kind)
    if base in {dict, OrderedDict}:
        value = base.__new__(kind)
        for stored_key, element in node["items"]:
            key = rebuild(stored_key, path)
            base.__setitem__(value, key, rebuild(element, f"{path}[{key!r}]"))
    elif base in {list, set}:
        value = base.__new__(kind)
        base.__init__(value, rebuild(node["items"], path))
    elif node["items"] is None:
        value = base.__new__(kind)
    else:  # An immutable base, such as tuple or str, gets its content when it is created.
        value = base.__new__(kind, rebuild(node["items"], path))
    _set_attributes(value, node, path)
    return value


def rebuild_error(node: dict[str, Any], path: str) -> BaseException:
    """Rebuild an exception without calling its constructor. If its class is gone, use the nearest base that exists."""
    error = _filled_error(node, path, node["classes"])
    if "str" not in node:
        return error
    with SuppressUserErrors():
        if str(error) == node["str"]:
            return error
    with SuppressUserErrors():  # The message depends on something that was not stored, so a subclass must supply it.
        kind = type(error)
        text = node["str"]
        body = {"__module__": kind.__module__, "__qualname__": kind.__qualname__, "__str__": lambda self: text}
        return _filled_error(node, path, [type(kind.__name__, (kind,), body)])
    return error


def new_error(classes: Iterable[str | type], *group: Any) -> BaseException:
    """Create the first of these exception classes that exists. `group` is the message and members of a group."""
    for class_or_path in classes:
        kind = resolve_class(class_or_path) if isinstance(class_or_path, str) else class_or_path
        if kind and issubclass(kind, BaseException):
            with contextlib.suppress(ValueError, TypeError):
                builtin: Any = next(base for base in kind.__mro__ if base.__module__ == "builtins")
                return cast("BaseException", builtin.__new__(kind, *group))
    return Exception()


def _filled_error(node: dict[str, Any], path: str, classes: Iterable[str | type]) -> BaseException:
    if "group" in node:
        message = rebuild(node["message"], path)
        members = [rebuild_error(member, f"{path}.exceptions[{index}]") for index, member in enumerate(node["group"])]
        error = new_error(classes, message if type(message) is str else "", members)
    else:
        error = new_error(classes)
        error.args = tuple(rebuild(node["args"], f"{path}.args"))
    _set_attributes(error, node, path)
    if issubclass(type(cause := rebuild(node.get("cause"), f"{path}.__cause__")), BaseException):
        error.__cause__ = cause
    return error


def _set_attributes(value: object, node: dict[str, Any], path: str) -> None:
    for name, attribute_node in node.get("attributes", {}).items():
        attribute = rebuild(attribute_node, f"{path}.{name}", value)
        with contextlib.suppress(AttributeError, TypeError):  # a read-only or typed slot
            if isinstance(slot := getattr(type(value), name, None), MemberDescriptorType):
                slot.__set__(value, attribute)
            else:
                vars(value)[name] = attribute


def class_path(kind: type) -> str:
    """Return the path from which `resolve_class()` imports a class."""
    return f"{kind.__module__}:{kind.__qualname__}"


def resolve_class(path: str) -> type | None:
    """Return the class at a path, or None if it cannot be imported."""
    with contextlib.suppress(ImportError, AttributeError, ValueError):
        if isinstance(kind := resolve_name(path), type):
            return kind
    return None
