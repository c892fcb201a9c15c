"""Recognizes the patch with which `kubectl apply` sends an outdated copy of an object.

A conflict asks the client to read the object again, and retry. That can't help if the resourceVersion comes from a
file, and after a conflict, `kubectl apply --force` deletes the object. So such a patch gets a 403 instead.
"""

from typing import Final

from apis.meta import errors
from apis.meta.fieldmanager.apply import LAST_APPLIED, last_applied
from apis.meta.resource import Resource
from apis.meta.unstructured import at
from apis.meta.values import Object

_VERSION: Final = ("metadata", "resourceVersion")
_MANIFEST: Final = ("metadata", "annotations", LAST_APPLIED)


def check_outdated(resource: Resource, patched: Object, stored: Object) -> None:
    """Raises a 403 error if the outdated version of a patched object comes from its last-applied manifest."""
    manifest = last_applied(patched)
    if at(manifest, *_VERSION) != at(patched, *_VERSION):
        return
    # If the copy was current when it was first applied, a controller may have read the same version.
    if at(patched, *_MANIFEST) == at(stored, *_MANIFEST) and _sets_other_field(patched, stored, manifest):
        return
    why = (
        "metadata.resourceVersion: the object has changed since this copy was saved. "
        "Get a new copy, and make your change there"
    )
    raise errors.forbidden(resource, patched["metadata"]["name"], why)


def _sets_other_field(patched: object, stored: object, manifest: object) -> bool:
    """Returns whether a patch sets a field that the manifest doesn't have."""
    if patched == stored:
        return False
    if isinstance(patched, dict):
        return any(_sets_other_field(value, at(stored, key), at(manifest, key)) for key, value in patched.items())
    return manifest is None
