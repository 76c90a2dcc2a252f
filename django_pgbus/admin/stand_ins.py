"""
The ModelAdmins that a site holds until something needs a page. Importing a page imports most of pgbus.

A stand-in answers what its class in `entries.py` knows: routes and permissions. At any other use, it imports the page and
becomes an instance of the page's class. It stays the same object, so a project cannot tell when that happens.

Django registers the admin in every process, including workers and commands. Registering the real pages instead was measured
to cost each process 231 ms and 14 MB.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Any, Final

from django.forms.widgets import MediaDefiningClass

from django_pgbus.admin.entries import Entry, load

BASE_MODULE: Final = "django_pgbus.admin.common.base"
SET_BY_INIT: Final = {"model", "opts", "admin_site", "formfield_overrides"}
# What else Django reads for its URLs, checks and index. A page must not override these or its entry's permissions.
INHERITED: Final = {"__class__", "get_urls", "get_model_perms", "has_module_permission", "has_view_permission"}
DJANGO_VIEWS: Final = {"changelist_view", "add_view", "change_view", "delete_view", "history_view"}


class _StandInClass(MediaDefiningClass):
    """A project that subclasses the class of a stand-in, or uses its attributes, gets those of the page's class."""

    def __new__(cls, name: str, bases: tuple[Any, ...], namespace: dict[str, Any]) -> Any:
        if not any(type(base) is cls for base in bases):
            return type.__new__(cls, name, bases, namespace)
        return type(name, tuple(_page_class(base) if type(base) is cls else base for base in bases), namespace)

    def __getattribute__(cls, name: str) -> Any:  # noqa: N805
        # Django reads `__dict__` while it creates the class, which gets the page's name only afterwards.
        is_forwarded = name in {"__bases__", "__dict__"} and cls.__name__ != "StandIn"
        if is_forwarded or not name.startswith("__"):
            return getattr(_page_class(cls), name)
        return super().__getattribute__(name)

    def __setattr__(cls, name: str, value: Any) -> None:  # noqa: N805
        setattr(_page_class(cls), name, value)

    def __delattr__(cls, name: str) -> None:  # noqa: N805
        delattr(_page_class(cls), name)


def _page_class(stand_in: Any) -> Any:
    return load(stand_in.__base__.page_path)


def stand_in_for(entry: type[Entry]) -> Any:
    """Return the class to register in place of the entry's page."""
    module, _, page_name = f"django_pgbus.admin.{entry.page_path}".rpartition(".")
    of_entry = {name for base in entry.__mro__ if issubclass(base, Entry) for name in vars(base)}
    known = {*of_entry, *SET_BY_INIT, *INHERITED, "check"}

    def become_page(self: Any) -> None:
        page_class = load(entry.page_path)
        if type(self) is StandIn:
            object.__setattr__(self, "__class__", page_class)

    def deferred(self: Any, name: str) -> Callable[..., Any]:
        def view(*args: Any, **kwargs: Any) -> Any:
            become_page(self)
            # Not the instance's attribute, which may be a project's wrapper around this function by now.
            return getattr(load(entry.page_path), name)(self, *args, **kwargs)

        # Monitoring agents name a request after its view.
        view.__module__, view.__name__, view.__qualname__ = module, name, f"{page_name}.{name}"
        return view

    # These methods cannot use super(), because another thread may change the class of `self` while they run.
    class StandIn(entry, metaclass=_StandInClass):  # type: ignore[misc,valid-type]
        def __getattribute__(self, name: str) -> Any:
            # A project may have changed an imported class. It does that to the pages' base before it builds the URLs.
            is_imported = (BASE_MODULE if name in {"urls", "__class__"} else module) in sys.modules
            if name == "__class__" and is_imported:
                return load(entry.page_path)  # isinstance() ignores an answer that equals type(self).
            if name in DJANGO_VIEWS and not is_imported:
                return deferred(self, name)
            if name not in known or is_imported:
                become_page(self)
            return object.__getattribute__(self, name)

        def __setattr__(self, name: str, value: Any) -> None:
            if name not in SET_BY_INIT:
                become_page(self)
            object.__setattr__(self, name, value)

        get_view = deferred

        def check(self, **kwargs: Any) -> list[Any]:
            """Report nothing: the project has changed nothing, and the tests of pgbus check the page."""
            return []

    type.__setattr__(StandIn, "__name__", page_name)  # for Django's messages
    return StandIn
