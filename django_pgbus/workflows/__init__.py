"""
Durable workflows: tasks whose finished steps are stored, and skipped when the job runs again.

A workflow is one job with several steps, whereas `batches/` counts many jobs. Chains are here too.

    @task
    def fulfil(order_id):
        charge = workflows.step("charge", lambda: gateway.charge(order_id))
        workflows.step("reserve", lambda: reserve_stock(order_id), atomic=True)

Any task can call these functions. `run.py` explains the states of a run, `steps.py` has the steps, and `sql.py` stores them.

The names are imported lazily, because the models of this package are loaded in every Django process.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

from django_pgbus.exceptions import ChildFailed, FailedChild, ReceiveTimeout, WorkflowError

if TYPE_CHECKING:
    from django_pgbus.workflows.cancelling import aon_cancel, awithdraw_on_cancel, on_cancel, withdraw_on_cancel
    from django_pgbus.workflows.chain_results import ChainResult, aget_chain, get_chain
    from django_pgbus.workflows.chains import Chain, chain, ignore_previous
    from django_pgbus.workflows.gathering import agather, gather
    from django_pgbus.workflows.looping import aeach, each
    from django_pgbus.workflows.restarting import arestart, restart
    from django_pgbus.workflows.sending import asend, send
    from django_pgbus.workflows.steps import Step, aget_steps, astep, get_steps, idempotency_key, step
    from django_pgbus.workflows.waiting import areceive, asleep, receive, sleep

__all__ = [
    "Chain",
    "ChainResult",
    "ChildFailed",
    "FailedChild",
    "ReceiveTimeout",
    "Step",
    "WorkflowError",
    "aeach",
    "agather",
    "aget_chain",
    "aget_steps",
    "aon_cancel",
    "areceive",
    "arestart",
    "asend",
    "asleep",
    "astep",
    "awithdraw_on_cancel",
    "chain",
    "each",
    "gather",
    "get_chain",
    "get_steps",
    "idempotency_key",
    "ignore_previous",
    "on_cancel",
    "receive",
    "restart",
    "send",
    "sleep",
    "step",
    "withdraw_on_cancel",
]
_MODULES = (
    "steps",
    "waiting",
    "sending",
    "gathering",
    "chains",
    "chain_results",
    "cancelling",
    "restarting",
    "looping",
)


def __getattr__(name: str) -> Any:
    if name in __all__:
        for module in _MODULES:
            if value := getattr(import_module(f"{__name__}.{module}"), name, None):
                globals()[name] = value
                return value
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
