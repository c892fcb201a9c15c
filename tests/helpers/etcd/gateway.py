"""Reads and writes etcd's keys through its JSON gateway, without any of the server's code."""

import base64
from typing import Any

import requests


def call_kv(url: str, method: str, **body: Any) -> dict[str, Any]:
    with requests.Session() as session:
        session.trust_env = False
        answer = session.post(f"{url}/v3/kv/{method}", json=body, timeout=10)
        assert answer.status_code == 200, answer.text
        found: dict[str, Any] = answer.json()
        return found


def b64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()
