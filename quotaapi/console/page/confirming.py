"""Writes that a form tries as a dry run first, so that the visitor can confirm their effects and warnings."""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final

from apis.meta.values import Object
from quotaapi.console.calls import ConsoleError, path_of
from quotaapi.console.page.visit import Visit, fingerprint
from quotaapi.kube.kube_api import KubeResponse

DRY_RUN: Final = {"dryRun": "All"}


def version(obj: Object) -> dict[str, str]:
    """Returns the hidden field that says which spec a form has shown."""
    return {"version": fingerprint(obj["spec"])}


def require_unchanged(visit: Visit, obj: Object) -> None:
    """Raises ConsoleError unless the posted form has shown the object's present spec."""
    # The resourceVersion is no precondition, because it changes with every charge.
    if visit.form.get("version") != version(obj)["version"]:
        noun = "quota" if visit.namespace else "Meter"
        raise ConsoleError(
            f"Someone has changed this {noun} since you opened it. Cancel, and then try again.", 409
        )


def spec_writer(
    visit: Visit, plural: str, old: Object, new: Object, *more: Object
) -> Callable[..., Awaitable[KubeResponse]]:
    """Returns the call that replaces the spec of the object in the URL, and fails unless that is still `old`.

    `more` are further operations of the JSON patch.
    """
    patch = [
        {"op": "test", "path": "/spec", "value": old},
        {"op": "replace", "path": "/spec", "value": new},
        *more,
    ]
    path = path_of(plural, visit.namespace, visit.name)
    return partial(visit.call, "PATCH", path, patch, content_type="application/json-patch+json")


def warnings(trial: KubeResponse) -> list[str]:
    return [f"Warning: {each}" for each in trial.warnings]


def goes_ahead(visit: Visit, effects: Sequence[str]) -> bool:
    """Reports whether to write: this is no preview, and there are no effects, or they were confirmed."""
    confirmed = visit.form.get("confirm") == confirmation(visit)
    return "preview" not in visit.form and (confirmed or not effects)


def confirmation(visit: Visit) -> str:
    """Returns the value of the button that confirms the form as it is filled in now. Empty fields do not count."""
    filled = ((name, text) for name, text in visit.form.items() if text)
    return fingerprint({name: text for name, text in filled if name.startswith(("spec.", "more."))})
