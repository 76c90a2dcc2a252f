"""
`pgbus release` and `limit`, and the option --key of `pause` and `resume`: act on one key, or with --share on one share.

A key that contains a sensitive argument is shown masked. Its reference, "masked:...", is the key in encrypted form, and
names it without revealing the value. The commands run the admin's actions, with a query in place of a request.
"""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Final

from django.core.management.base import CommandError

from django_pgbus.concurrency import share_ids
from django_pgbus.limits.rate.policy import MAX_TO
from django_pgbus.management.cli.base import Options, Subcommand, UsageError, explanation, run_action
from django_pgbus.management.cli.console import Terminal
from django_pgbus.management.cli.options import add_confirmation, parse_integer, read_text
from django_pgbus.operations.actions import keys as actions
from django_pgbus.operations.actions.base import Action, Confirmation, Data
from django_pgbus.operations.reporting import inputs
from django_pgbus.operations.reporting import keys as key_names
from django_pgbus.operations.reporting.keys import Search
from django_pgbus.storage.postgres.keys import MAX_KEY_BYTES, stored
from django_pgbus.tasks import secret_keys
from django_pgbus.tasks.lookup import MODULES, autodiscover
from django_pgbus.tasks.masking import MASK
from django_pgbus.tasks.secret_keys import ListedKey


def _keys_in_use(search: Search) -> list[ListedKey]:
    keys: list[ListedKey] = [key for key, _parked in key_names.stopped_keys(search)]
    keys += [key for key, _parked in key_names.unique_keys(search)]
    keys += key_names.concurrency_keys(search)
    keys += key_names.rate_keys(search)
    keys += key_names.paused_shares(search, limit=1)
    return keys


def is_in_use(text: str) -> bool:
    """Return whether `text` names a key that `pgbus locks` lists."""
    return bool(text and _keys_in_use(Search(text)))


def _read_reference(options: Options) -> str:
    """Return a reference to the key that the user has named. Raise CommandError if it is not in use, unless forced."""
    text = read_text(options, "key")
    reference = _reference_to(text)
    if _keys_in_use(Search(reference)):
        return reference
    if text != text.strip():  # The exact text comes first, because a key may itself begin or end with a space.
        reference = _reference_to(text.strip())
        if _keys_in_use(Search(reference)):
            return reference
    if options.get("force"):
        return reference

    # A misspelt key must fail, or the operator would believe that the real key changed.
    similar_keys = _keys_in_use(Search.of(text, match_any_part=True))
    hint = inputs.suggestion(text, (key.reference for key in similar_keys))
    message = f"This key is not in use. {hint or '`pgbus locks --search TEXT --json` finds keys and their references.'}"
    if "force" in options:  # Not every subcommand has this option.
        message += " Pass --force to change it anyway."
    raise CommandError(message)


def add_share_argument(parser: ArgumentParser) -> None:
    """Add the option --share of `limit`, `pause` and `resume`."""
    parser.add_argument(
        "--share", help="Only this share of the concurrency key: its exact text, or its `masked:` reference."
    )


def _read_share_query(options: Options) -> Data:
    """Return the query for the share that the user has named. Raise CommandError if it is not in use, unless forced."""
    share = read_text(options, "share")
    if problem := share_ids.share_problem(share):
        raise UsageError(f"--share {problem}.")
    # Only the imported limits tell whether a key has shares, and whether the name of a share without jobs may be secret.
    autodiscover(("tasks", *MODULES), send_signal=False)
    key = _reference_to(read_text(options, "key"))
    if not key_names.share_of_key(key, share, may_guess=True):
        key = _read_reference(options)
        if not options.get("force") and not key_names.share_of_key(key, share, may_guess=True):
            # A misspelt share must fail, or the operator would believe that the real share changed.
            message = (
                "Nothing was changed: this share matches 0 jobs that hold or wait for a slot of the key, and has no "
                "limit of its own. Its text must be exact, including case and a tenant's prefix."
            )
            advice = "Pass --force to change it anyway." if "force" in options else "`pgbus locks` lists paused shares."
            raise CommandError(f"{message} {advice}")
    return {"key": key, "share": share, "may_guess": True, "force": options.get("force")}


def _reference_to(key_or_reference: str) -> str:
    """
    Return the encrypted reference to a key, even if the key is not sensitive.

    A search never finds a sensitive key by its value, but it finds any key by its reference.
    """
    key = secret_keys.resolve(key_or_reference)
    # The database has only the hash of such a long key.
    if len(key.encode()) > MAX_KEY_BYTES:
        key = stored(key)
    # `reference()` encrypts only a key whose display name contains the mask, so pass the mask as that name.
    return secret_keys.reference(key, name=MASK)


def _add_release_arguments(parser: ArgumentParser) -> None:
    parser.add_argument("key", metavar="KEY", help="The key, or its `masked:` reference.")
    parser.add_argument(
        "--kind", choices=("concurrency", "uniqueness"), help="Needed if keys of both kinds have this name."
    )
    parser.add_argument(
        "--discard-parked",
        action="store_true",
        help="Cancel the parked jobs of a concurrency key, and release nothing.",
    )
    add_confirmation(parser)


def _choose_release(options: Options) -> tuple[Action, dict[str, str]]:
    """
    Return the action that `pgbus release` stands for with these options, and its query.

    RELEASE frees the slots of a concurrency key, and DISCARD_LOCK frees a uniqueness key.
    """
    reference = _read_reference(options)
    kind = options["kind"]
    if options["discard_parked"]:
        if kind == "uniqueness":
            raise UsageError("--discard-parked needs a concurrency key. Use `pgbus cancel` for other parked jobs.")
        return actions.DISCARD_PARKED, {"key": reference}
    if kind == "concurrency":
        return actions.RELEASE, {"key": reference}

    uniqueness_key = key_names.unique_key(reference)
    if not kind:  # Go by the kind of key that exists.
        if not uniqueness_key:
            return actions.RELEASE, {"key": reference}
        if actions.RELEASE.find({"key": reference}):
            raise UsageError("A concurrency key and a uniqueness key have this name. Choose one with --kind.")
    # Pass the id of the job or batch that holds the key, so that the action does not free it once another has taken it.
    # If nothing holds the key, the action gets the text "None" and refuses.
    holder_id = uniqueness_key.message if uniqueness_key else None
    return actions.DISCARD_LOCK, {"key": reference, "job": str(holder_id)}


def _release(terminal: Terminal, options: Options) -> None:
    action, query = _choose_release(options)
    if options["dry_run"]:
        target = action.find(query)
        if target:  # Otherwise `run_action()` reports that there is nothing to release.
            _print_dry_run(terminal, action.ask(target))
            return
    run_action(terminal, action, query, needs_confirmation=not options["yes"])


def _print_dry_run(terminal: Terminal, confirmation: Confirmation) -> None:
    text = " ".join([str(confirmation.title), *explanation(confirmation)])
    document = {"key": confirmation.key, "dry_run": True}
    terminal.result(document, lambda terminal, document: terminal.line(f"{text} Nothing was changed."))


def _add_limit_arguments(parser: ArgumentParser) -> None:
    parser.add_argument("kind", choices=("concurrency", "rate"), help="The kind of limit.")
    parser.add_argument("key", metavar="KEY", help="The key, or its `masked:` reference.")
    parser.add_argument("to", metavar="LIMIT", help="A number, `pause` (the same as 0), or `restore`.")
    parser.add_argument("--per", type=float, metavar="SECONDS", help="The period of a rate limit.")
    add_share_argument(parser)
    parser.add_argument("--force", action="store_true", help="Set the limit even if the key or share is not in use.")


def _set_limit(terminal: Terminal, options: Options) -> None:
    text = str(options["to"]).strip().lower()
    # "pause" stands for 0, and "restore" for None, which removes the override.
    limit = actions.CHOICES[text] if text in actions.CHOICES else parse_integer(text, "LIMIT", 0, MAX_TO)
    has_period = options["per"] is not None
    needs_period = options["kind"] == "rate" and bool(limit)
    if has_period != needs_period:
        raise UsageError("--per is required for a rate limit above 0, and is not allowed otherwise.")
    has_share = options["share"] is not None
    if has_share and options["kind"] == "rate":
        raise UsageError("--share needs a concurrency key, because a rate limit has no shares.")

    target = _read_share_query(options) if has_share else {"key": _read_reference(options)}
    # Unless "choice" is "pause" or "restore", the action's form reads the limit from the options "to" and "per".
    query = {**options, **target, "choice": "pause" if limit == 0 else text}
    run_action(terminal, actions.SET_LIMIT, query)


def pause_key(terminal: Terminal, options: Options) -> None:
    """Run `pgbus pause --key`, which sets the key's concurrency or rate limit to 0, or that of one share."""
    if options["share"] is not None:
        run_action(terminal, actions.SET_LIMIT, {**_read_share_query(options), "choice": "pause"})
        return
    reference = _read_reference(options)
    kinds = [kind for kind in ("concurrency", "rate") if key_names.limited_key(kind, reference)]
    # --force accepts a key that is not in use, but then nothing tells which kind of limit to set.
    is_forced_and_unused = options["force"] and not kinds
    if len(kinds) > 1 or is_forced_and_unused:
        raise UsageError(
            "Cannot tell whether this is a concurrency key or a rate key. Use `pgbus limit KIND KEY pause`."
        )
    kind = kinds[0] if kinds else ""  # The action refuses a key without a limit, such as a uniqueness key.
    run_action(terminal, actions.SET_LIMIT, {"kind": kind, "key": reference, "choice": "pause"})


def resume_key(terminal: Terminal, options: Options) -> None:
    """Run `pgbus resume --key`, which ends the key's pause and closes its circuit breaker, or resumes one share."""
    query = {"key": _read_reference(options)} if options["share"] is None else _read_share_query(options)
    run_action(terminal, actions.RESUME, query)


RELEASE: Final = Subcommand(
    name="release",
    help="Free the slots of a concurrency key or a uniqueness key, or cancel a key's parked jobs.",
    add_arguments=_add_release_arguments,
    run=_release,
)
LIMIT: Final = Subcommand(
    name="limit",
    help="Override, pause or restore the concurrency or rate limit of one key, or the limit of one share.",
    add_arguments=_add_limit_arguments,
    run=_set_limit,
)
