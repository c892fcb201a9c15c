"""Serves /livez, /readyz and /healthz in kube-apiserver's format.

The server counts as live if it responds at all, because a restart wouldn't fix any other problem. It is ready
if all of its readiness checks pass.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Final

from aiohttp import web

from quotaapi.apiserver.endpoints.request import query
from quotaapi.apiserver.endpoints.request.exchange import Exchange
from quotaapi.apiserver.endpoints.response import respond

_MAX_QUERY_LENGTH: Final = 1024
"""Enough to exclude every check. Anyone can send a query, and parsing the longest one would take 15 ms or more."""

Check = Callable[[], str]
"""A health check, which returns an empty string if it passes, and otherwise the reason for its failure.

The reason is logged but not sent to the client, because the health endpoints need no authentication.
"""

Groups = Mapping[str, Mapping[str, Check]]
"""The named checks for each of livez, readyz and healthz, in the order in which they appear in the response."""


def alive() -> str:
    return ""


class Health:
    """Serves the health endpoints. `log` is called with the reason whenever a check fails."""

    def __init__(self, groups: Groups, log: Callable[[str], None]) -> None:
        self._groups = groups
        self._log = log
        self.paths: tuple[str, ...] = tuple(
            path for group, checks in groups.items() for path in (f"/{group}", *(f"/{group}/{name}" for name in checks))
        )

    def passes(self, group: str) -> bool:
        """Returns whether all checks of a group, such as `readyz`, pass. Nothing is logged."""
        return not any(check() for check in self._groups[group].values())

    def covers(self, path: str) -> bool:
        """Returns whether the path is a health check, which needs no authentication."""
        return path.strip("/").partition("/")[0] in self._groups

    def serve(self, exchange: Exchange) -> web.Response:
        group, _, name = exchange.info.path.strip("/").partition("/")
        checks = self._groups[group]
        if exchange.info.method not in ("GET", "HEAD"):
            return respond.text(exchange, "method not allowed\n", status=405)
        if name:
            if name not in checks:
                return respond.no_such_page(exchange)
            return self._one(exchange, group, name)
        if len(exchange.info.query) > _MAX_QUERY_LENGTH:
            return respond.text(exchange, f"the query may have at most {_MAX_QUERY_LENGTH} characters\n", status=400)
        parameters = query.parse(exchange.info.query)
        excluded = parameters.get("exclude", ())
        lines, failed = self._run(group, excluded)
        unknown = [f'"{value}"' for value in excluded if value and value not in checks]
        if unknown:
            lines.append(f"warn: some health checks cannot be excluded: no matches for {', '.join(unknown)}")
        if failed:
            lines.append(f"{group} check failed")
            return respond.text(exchange, "\n".join(lines) + "\n", status=503)
        if "verbose" not in parameters:
            return respond.text(exchange, "ok")
        return respond.text(exchange, "\n".join([*lines, f"{group} check passed"]) + "\n")

    def _one(self, exchange: Exchange, group: str, name: str) -> web.Response:
        why = self._groups[group][name]()
        if why:
            self._log(f"{group}/{name}: {why}")
            return respond.text(exchange, "internal server error: reason withheld\n", status=503)
        return respond.text(exchange, "ok")

    def _run(self, group: str, excluded: Sequence[str]) -> tuple[list[str], bool]:
        lines = []
        failures = []
        for name, check in self._groups[group].items():
            if name in excluded:
                lines.append(f"[+]{name} excluded: ok")
            elif why := check():
                failures.append(f"{name}: {why}")
                lines.append(f"[-]{name} failed: reason withheld")
            else:
                lines.append(f"[+]{name} ok")
        if failures:
            self._log(f"{group} check failed: {'; '.join(failures)}")
        return lines, bool(failures)
