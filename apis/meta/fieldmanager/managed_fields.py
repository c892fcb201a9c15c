"""Identifies, sorts and limits `managedFields` entries, and validates the entries that clients send.

An entry is identified by its manager, its operation (`Apply`, or `Update` for any other request), its API
version (for updates only), and its subresource.
"""

from typing import Any, Final

from apis.meta.schema.structural import ABSENT
from apis.meta.structured_merge import field_set
from apis.meta.structured_merge.field_set import FieldSet
from apis.meta.types import names
from apis.meta.types.times import format_rfc3339, parse_rfc3339

Entry = dict[str, Any]
Entries = list[Entry]

UPDATE: Final = "Update"
APPLY: Final = "Apply"

MAX_UPDATE_MANAGERS: Final = 10
"""The maximum number of entries whose operation is Update. If there are more, the oldest ones are merged."""

ANCIENT: Final = "ancient-changes"
"""The manager name of the entry into which the oldest updates are merged."""

MAX_MANAGER_BYTES: Final = 128

_TYPES: Final[dict[str, type]] = {
    "manager": str,
    "operation": str,
    "apiVersion": str,
    "time": str,
    "fieldsType": str,
    "fieldsV1": dict,
    "subresource": str,
}


def default_field_manager(field_manager: str, user_agent: str) -> str:
    """Returns `field_manager` if it is set, and otherwise the part of the User-Agent before the first slash."""
    if field_manager:
        return field_manager
    name = user_agent.partition("/")[0]
    printable = "".join(char for char in name if char.isprintable())
    # Truncation must not split a character.
    return printable.encode()[:MAX_MANAGER_BYTES].decode(errors="ignore")


def identity(entry: Entry) -> tuple[str, str, str, str]:
    operation = entry["operation"]
    version = "" if operation == APPLY else entry["apiVersion"]
    return entry.get("manager", ""), operation, version, entry.get("subresource", "")


def in_order(entries: Entries) -> Entries:
    """Sorts managedFields entries.

    `Apply` entries come first. After that, the order is by time (to the second), and then by manager.
    """
    if len(entries) < 2:
        return entries
    return sorted(
        entries,
        key=lambda entry: (
            entry["operation"],
            entry.get("time", ""),
            entry.get("manager", ""),
            entry["apiVersion"],
            entry.get("subresource", ""),
        ),
    )


def capped(entries: Entries) -> Entries:
    """Limits the number of Update entries to MAX_UPDATE_MANAGERS.

    If there are too many, the oldest ones are merged into one `ancient-changes` entry per API version.
    """
    updates = [entry for entry in entries if entry["operation"] == UPDATE]
    surplus = len(updates) - MAX_UPDATE_MANAGERS
    if surplus <= 0:
        return entries
    updates.sort(key=lambda entry: (entry.get("time", ""), *identity(entry)))
    kept = [entry for entry in entries if entry["operation"] != UPDATE]
    buckets = {entry["apiVersion"]: [entry] for entry in updates if _is_ancient(entry)}
    rest: Entries = []
    for entry in updates:
        version = entry["apiVersion"]
        if _is_ancient(entry):
            continue
        if version not in buckets:
            buckets[version] = [entry]
        elif surplus > 0:
            surplus -= 1
            buckets[version].append(entry)
        else:
            rest.append(entry)
    return [*kept, *map(_merged_ancient, buckets.values()), *rest]


def _is_ancient(entry: Entry) -> bool:
    return entry.get("manager") == ANCIENT and not entry.get("subresource")


def _merged_ancient(bucket: Entries) -> Entry:
    """Merges several entries into a single `ancient-changes` entry, which gets the latest of their times."""
    if len(bucket) == 1:
        return bucket[0]
    fields = field_set.union_all([entry["fieldsV1"] for entry in bucket])
    merged = {**bucket[0], "manager": ANCIENT, "fieldsV1": fields}
    merged.pop("subresource", None)
    if time := max(entry.get("time", "") for entry in bucket):
        merged["time"] = time
    return merged


def timeless(entries: Entries) -> dict[tuple[str, str, str, str], tuple[str, FieldSet]]:
    return {identity(entry): (entry["apiVersion"], entry["fieldsV1"]) for entry in entries}


def client_entries(given: Any, stored: Any) -> Entries:
    """Returns the managedFields entries that the client sent, or `stored` if they are missing or invalid.

    `stored` is ABSENT for a new object.
    """
    fallback: Entries = [] if stored is ABSENT else stored
    if given is ABSENT or given is None or given == fallback != []:
        return fallback
    if type(given) is not list:
        return fallback
    if _ends_tracking(given):
        return []
    try:
        return _decode(given)
    except ValueError:
        return fallback


def _ends_tracking(given: list[Any]) -> bool:
    if not given:
        return True
    return len(given) == 1 and type(given[0]) is dict and not any(given[0].values())


def _decode(given: list[Any]) -> Entries:
    """Validates and sorts the managedFields entries that a client sent. Raises ValueError."""
    entries: dict[tuple[str, str, str, str], Entry] = {}
    for item in given:
        entry = _decode_entry(item)
        entries[identity(entry)] = entry
    return in_order(list(entries.values()))


def _decode_entry(item: Any) -> Entry:
    if type(item) is not dict:
        raise ValueError("an entry must be an object")
    given = {key: value for key, value in item.items() if value is not None}
    if any(key in _TYPES and type(value) is not _TYPES[key] for key, value in given.items()):
        raise ValueError("a field has the wrong type")
    manager = given.get("manager", "")
    subresource = given.get("subresource", "")
    if (
        given.get("operation") not in (APPLY, UPDATE)
        or not given.get("apiVersion")
        or given.get("fieldsType") != "FieldsV1"
        or validate_field_manager(manager)
        or len(subresource) > names.MAX_SUBDOMAIN
    ):
        raise ValueError("the entry is invalid")
    entry: Entry = {"manager": manager, "operation": given["operation"], "apiVersion": given["apiVersion"]}
    if given.get("time"):
        entry["time"] = format_rfc3339(parse_rfc3339(given["time"]))
    entry["fieldsType"] = "FieldsV1"
    entry["fieldsV1"] = field_set.parse(given.get("fieldsV1", {}))
    if subresource:
        entry["subresource"] = subresource
    return entry


def validate_field_manager(manager: str) -> list[str]:
    """Validates the name of a field manager like ValidateFieldManager, and returns the error messages."""
    messages = []
    if len(manager.encode()) > MAX_MANAGER_BYTES:
        messages.append(f"may not be more than {MAX_MANAGER_BYTES} bytes")
    if not manager.isprintable():
        messages.append("should only contain printable characters")
    return messages
