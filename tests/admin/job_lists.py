"""Read the admin's lists of jobs, and act on their rows."""

from __future__ import annotations

from typing import Any

from django.test import Client
from django.urls import reverse


def listed(client: Client, model: str, **query: Any) -> Any:
    """Return the context of the job list that a table's list URL leads to."""
    if model == "message" and query.keys() <= {"q"}:
        query["state"] = "ready,running"
    response = client.get(reverse(f"admin:pgbus_{model}_changelist", query=query), follow=True)
    assert response.status_code == 200
    page = model if model == "blockedexecution" else "message"
    assert response.request["PATH_INFO"] == reverse(f"admin:pgbus_{page}_changelist")
    return response.context


def found(client: Client, model: str, **query: Any) -> list[int]:
    return list(states(client, model, **query))


def states(client: Client, model: str, **query: Any) -> dict[int, str]:
    return {int(row["id"]): str(row["standing"].state) for row in listed(client, model, **query)["rows"]}


def told(response: Any) -> list[str]:
    return [str(message) for message in response.context["messages"]]


def decide(client: Client, job: Any, decision: str) -> Any:
    return client.post(
        reverse(f"admin:pgbus_{job._meta.model_name}_{decision}", args=[job.pk]), {"post": "yes"}, follow=True
    )


def select(client: Client, model: str, decision: str, jobs: Any = (), *, query: str = "", **data: Any) -> Any:
    path = reverse(f"admin:pgbus_{model}_changelist") + query
    return client.post(
        path, {"action": decision, "_selected_action": [job.pk for job in jobs] or "0", **data}, follow=True
    )
