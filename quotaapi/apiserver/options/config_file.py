"""Reads configuration files that are Kubernetes objects, such as an audit policy."""

from collections.abc import Collection
from pathlib import Path

from apis.meta.encoding import codec
from apis.meta.schema.schema import Schema
from apis.meta.values import Object


class ConfigFileError(ValueError):
    """Raised when a configuration file is invalid. The message starts with the file's path."""


def read_config_file(path: Path, kind: str, api_versions: Collection[str], schema: Schema) -> Object:
    """Reads a configuration file and returns the validated object.

    Raises OSError if the file can't be read, or a ConfigFileError that lists all of its errors.
    """
    try:
        decoded = codec.decode_yaml(path.read_bytes())
    except codec.DecodeError as error:
        raise ConfigFileError(f"{path}: {error}") from None
    obj = decoded.value
    found = (obj.get("apiVersion"), obj.get("kind")) if isinstance(obj, dict) else ("", "")
    if found[0] not in api_versions or found[1] != kind:
        versions = " or ".join(api_versions)
        raise ConfigFileError(f"{path}: must be a {kind} of apiVersion {versions}")
    # A misspelled field must not be ignored, because an audit rule would then match too many requests.
    faults = [f'duplicate field "{field}"' for field in decoded.duplicates]
    faults += schema_faults(obj, schema)
    if faults:
        raise ConfigFileError(f"{path}: {'; '.join(faults)}")
    valid: Object = obj
    return valid


def schema_faults(obj: Object, schema: Schema) -> list[str]:
    """Fills in the object's defaults, and returns a message for each unknown or invalid field."""
    unknown = [schema.unknown_field(field) for field in schema.prune(obj)]
    schema.default(obj)
    return [*unknown, *map(str, schema.validate(obj))]
