"""Finds conflicts between a server-side apply and other field managers, and reports them as kube-apiserver does."""

from collections.abc import Iterator
from itertools import islice

from apis.meta.errors import MAX_CAUSES, StatusError
from apis.meta.field_errors import go_quote
from apis.meta.fieldmanager.managed_fields import UPDATE, Entries, Entry, identity
from apis.meta.structured_merge import field_set
from apis.meta.structured_merge.field_set import FieldSet

Conflicts = list[tuple[Entry, FieldSet]]
"""A list of conflicts. Each is a pair of another manager's managedFields entry, and the fields in it that the
apply would change.
"""


class ConflictsError(Exception):
    def __init__(self, conflicts: Conflicts) -> None:
        super().__init__()
        self.conflicts = conflicts


def raise_conflicts(others: Entries, changed: FieldSet) -> None:
    """Raises ConflictsError if any of `others` owns a field in `changed`."""
    found = [(entry, field_set.intersection(entry["fieldsV1"], changed)) for entry in others]
    found = [(entry, fields) for entry, fields in found if fields]
    if found:
        raise ConflictsError(found)


def without_fields(conflicts: Conflicts, fields: FieldSet) -> Conflicts:
    """Returns the conflicts that remain when the given fields are ignored."""
    rest = [(entry, field_set.difference(conflicting, fields)) for entry, conflicting in conflicts]
    return [(entry, conflicting) for entry, conflicting in rest if conflicting]


def conflict_status(conflicts: Conflicts) -> StatusError:
    """Returns the 409 error that reports the conflicts of a server-side apply.

    The error has one cause per field, up to MAX_CAUSES.
    """
    found = (
        (entry, path)
        for entry, conflicting in sorted(conflicts, key=lambda conflict: identity(conflict[0]))
        for path in field_set.paths(conflicting)
    )
    fields = [(_describe_manager(entry), path) for entry, path in islice(found, MAX_CAUSES)]
    left_out = sum(1 for _ in found)
    causes = [
        {"reason": "FieldManagerConflict", "message": f"conflict with {manager}", "field": path}
        for manager, path in fields
    ]
    if len(fields) == 1:
        ((manager, path),) = fields
        message = f"Apply failed with 1 conflict: conflict with {manager}: {path}"
    else:
        lines = "\n".join(_lines_by_manager(fields))
        message = f"Apply failed with {len(fields) + left_out} conflicts: {lines}"
        if left_out:
            message += f"\nand {left_out} more"
    return StatusError(409, "Conflict", message, details={"causes": causes})


def _describe_manager(entry: Entry) -> str:
    text = go_quote(entry.get("manager", ""))
    if subresource := entry.get("subresource"):
        text = f"{text} with subresource {go_quote(subresource)}"
    if entry["operation"] == UPDATE:
        text = f"{text} using {entry['apiVersion']}"
    return text


def _lines_by_manager(fields: list[tuple[str, str]]) -> Iterator[str]:
    previous = None
    for manager, path in fields:
        if manager != previous:
            yield f"conflicts with {manager}:"
        yield f"- {path}"
        previous = manager
