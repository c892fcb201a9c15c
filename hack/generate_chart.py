"""Generates the parts of the Helm chart that follow from other files. Run it with `python -m hack.generate_chart`.

* The template with the roles and the Service comes from the objects that `quotaapi register` creates.
* The README's table of values comes from the comments in values.yaml.
"""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from apis.meta.encoding.codec import encode
from apis.meta.values import Object
from quotaapi.cli.register.objects import NAME, ServiceLocation, registration
from quotaapi.cli.register.roles import secret_reader_binding

CHART = Path(__file__).parent / "helm-chart"
README = CHART / "README.md"
TEMPLATE = CHART / "templates/generated.yaml"

_HEADING = "| Value | Description |\n| --- | --- |\n"
_NOTICE = "{{- /* Generated from quotaapi/cli/register by `python -m hack.generate_chart`. Do not edit. */}}\n"
_KEY = re.compile(r"( *)(\w+):")
_NAMESPACE = "RELEASE_NAMESPACE"
_READERS = "READER_GROUPS"


def generated_files() -> dict[Path, str]:
    """Returns the text that each generated file should have."""
    objects = registration(ServiceLocation(_NAMESPACE), b"", [_READERS])
    templates = [_template(obj) for obj in objects if obj["kind"] not in ("Namespace", "APIService")]
    templates += ["{{- if .Values.readSecrets }}\n", _template(secret_reader_binding(NAME, _NAMESPACE)), "{{- end }}\n"]
    on_the_hub = "{{- if not .Values.hub.url }}\n" + "".join(templates) + "{{- end }}\n"
    return {TEMPLATE: _NOTICE + on_the_hub, README: _readme()}


def _template(obj: Object) -> str:
    metadata = dict(obj["metadata"])
    labels = "".join(f' (dict "{key}" "{value}")' for key, value in metadata.pop("labels", {}).items())
    text = "---\n" + yaml.safe_dump({**obj, "metadata": metadata}, sort_keys=False)
    include = '{{- include "quotaapi.labels" (list $' + labels + ") | nindent 2 }}"
    text = text.replace("\nmetadata:\n", f"\nmetadata:\n  {include}\n")
    if _READERS in text:
        subjects = yaml.safe_dump({"subjects": obj["subjects"]}, sort_keys=False)
        text = text.replace(subjects, 'subjects: {{ include "quotaapi.readers" . }}\n')
    return text.replace(_NAMESPACE, "{{ .Release.Namespace }}")


def _readme() -> str:
    before, heading, after = README.read_text().partition(_HEADING)
    _old, _, rest = after.partition("\n\n")
    rows = "".join(f"| `{path}` | {about}<br>Default: `{default}` |\n" for path, default, about in _rows())
    return before + heading + rows.replace("](docs/", "](../../docs/") + "\n" + rest


def _rows() -> Iterator[tuple[str, str, str]]:
    text = (CHART / "values.yaml").read_text()
    values = yaml.safe_load(text)
    path: list[str] = []
    comment: list[str] = []
    for line in text.splitlines():
        if line.lstrip().startswith("#"):
            comment.append(line.lstrip("# "))
        elif found := _KEY.match(line):
            path = [*path[: len(found[1]) // 2], found[2]]
            if comment:
                yield ".".join(path), encode(_at(values, path)).decode(), " ".join(comment)
            comment = []
        else:
            comment = []


def _at(values: Any, path: list[str]) -> Any:
    for name in path:
        values = values[name]
    return values


if __name__ == "__main__":
    for file, content in generated_files().items():
        file.write_text(content)
