"""
The ModelAdmins that a site holds until something needs a page. Importing a page imports most of pgbus.

A stand-in is a subclass of the page's `Entry`, so it knows the page's routes and permissions. At any other use, it imports
the page and changes its own class to the page's. It stays the same object, so a project cannot tell when that happens, even
if it subclasses or patches the admin. `tests/admin/test_stand_ins.py` shows each such use.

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
SET_BY_MODEL_ADMIN_INIT: Final = {"model", "opts", "admin_site", "formfield_overrides"}
# What else Django reads for its URLs, checks and index. A page must not override these or its entry's permissions.
INHERITED: Final = {"__class__", "get_urls", "get_model_perms", "has_module_permission", "has_view_permission"}
# `ModelAdmin.get_urls()` reads these methods for its routes, without calling them.
DJANGO_VIEWS: Final = {"changelist_view", "add_view", "change_view", "delete_view", "history_view"}


class _StandInClass(MediaDefiningClass):
    """The metaclass of stand-ins. A project that subclasses or patches `type(stand_in)` reaches the page's class instead."""

    def __new__(cls, name: str, bases: tuple[Any, ...], namespace: dict[str, Any]) -> Any:
        """Create a stand-in's class. For a project's `class Mine(type(stand_in))`, create a subclass of the page instead."""
        subclasses_a_stand_in = any(type(base) is cls for base in bases)
        if subclasses_a_stand_in:
            page_bases = tuple(_page_class(base) if type(base) is cls else base for base in bases)
            return type(name, page_bases, namespace)
        return type.__new__(cls, name, bases, namespace)

    def __getattribute__(cls, name: str) -> Any:  # noqa: N805
        if not name.startswith("__"):
            return getattr(_page_class(cls), name)
        # These two must also come from the page: a project reads `__bases__` to add a mixin, and `mock.patch.object()`
        # reads `__dict__`. But Django reads them too while it creates the stand-in's class, and that must not import the
        # page. The name tells the cases apart, because `stand_in_for()` renames the class as soon as it is created.
        if name in {"__bases__", "__dict__"} and cls.__name__ != "StandIn":
            return getattr(_page_class(cls), name)
        return super().__getattribute__(name)

    def __setattr__(cls, name: str, value: Any) -> None:  # noqa: N805
        setattr(_page_class(cls), name, value)

    def __delattr__(cls, name: str) -> None:  # noqa: N805
        delattr(_page_class(cls), name)


def _page_class(stand_in_class: Any) -> Any:
    entry = stand_in_class.__base__
    return load(entry.page_path)


def stand_in_for(entry: type[Entry]) -> Any:
    """Return the class to register in place of the entry's page."""
    page_module, _, page_name = f"django_pgbus.admin.{entry.page_path}".rpartition(".")
    defined_by_entry = {name for base in entry.__mro__ if issubclass(base, Entry) for name in vars(base)}
    answered_without_page = {*defined_by_entry, *SET_BY_MODEL_ADMIN_INIT, *INHERITED, "check"}

    def may_be_patched(name: str) -> bool:
        """
        Return whether the project may have patched this attribute, on the page's class or on its base, `PgbusAdmin`.

        A project can patch a class only after importing it. From then on, the stand-in must not answer in place of the
        page, or it would bypass the patch.
        """
        # Most attributes ask only whether the page's module is imported. Two ask about that of `PgbusAdmin` instead:
        # - `urls`, which is early enough, because projects patch `PgbusAdmin` before Django builds its URLs;
        # - `__class__`, so that `isinstance(stand_in, PgbusAdmin)` is true once that class is imported.
        module = BASE_MODULE if name in {"urls", "__class__"} else page_module
        return module in sys.modules

    def become_page(self: Any) -> None:
        page_class = load(entry.page_path)
        if type(self) is StandIn:  # An earlier use or another thread may have changed the class already.
            object.__setattr__(self, "__class__", page_class)

    def deferred_view(self: Any, name: str) -> Callable[..., Any]:
        """Return a view that imports the page when a request arrives, and then calls the page's method `name`."""

        def view(*args: Any, **kwargs: Any) -> Any:
            become_page(self)
            # Take the method from the class. The instance's may be a project's wrapper that calls this very function.
            method = getattr(load(entry.page_path), name)
            return method(self, *args, **kwargs)

        # Monitoring agents name a request after its view.
        view.__module__ = page_module
        view.__name__ = name
        view.__qualname__ = f"{page_name}.{name}"
        return view

    # These methods cannot use super(), because another thread may change the class of `self` while they run.
    class StandIn(entry, metaclass=_StandInClass):  # type: ignore[misc,valid-type]
        def __getattribute__(self, name: str) -> Any:
            # Become the page unless the stand-in has the right answer itself. Django's views can wait for a request.
            if may_be_patched(name):
                if name == "__class__":
                    # isinstance() has already tested type(self), and now tests `__class__` only if that is another class.
                    # So name the page's class here, but do not become the page.
                    return load(entry.page_path)
                become_page(self)
            elif name in DJANGO_VIEWS:
                return deferred_view(self, name)
            elif name not in answered_without_page:
                become_page(self)
            return object.__getattribute__(self, name)

        def __setattr__(self, name: str, value: Any) -> None:
            if name not in SET_BY_MODEL_ADMIN_INIT:  # The project is customizing the admin.
                become_page(self)
            object.__setattr__(self, name, value)

        get_view = deferred_view

        def check(self, **kwargs: Any) -> list[Any]:
            """Report nothing: the project has changed nothing, and the tests of pgbus check the page."""
            return []

    type.__setattr__(StandIn, "__name__", page_name)  # for Django's messages
    return StandIn
