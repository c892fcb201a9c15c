"""The garbage collector stands for all controllers: they share their registry, and it acts at once."""

from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path

import pytest

from apis.meta.values import Object
from tests.helpers.fakes.webhooks import Script, WebhookServer, configuration, rule, silent
from tests.helpers.objects.builders import a_quota
from tests.helpers.server.admission_folder import AdmissionFolder
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until

pytestmark = pytest.mark.integration

QUOTAS = "namespaces/garden-trial/quotas"
GARBAGE = f"{QUOTAS}/quota"


@contextmanager
def a_server(directory: Path, on_delete: Script) -> Iterator[tuple[ServerProcess, WebhookServer]]:
    folder = AdmissionFolder(directory / "admission")
    rules = [rule("*", operations=("DELETE",))]
    with WebhookServer(directory) as hooks:
        webhook = hooks.webhook("a.example.com", on_delete, rules=rules, timeoutSeconds=30)
        folder.write(configuration("Validating", "test", webhook))
        with ServerProcess(directory / "data", arguments=folder.arguments) as server:
            yield server, hooks


def create_garbage(server: ServerProcess) -> None:
    quota = a_quota()
    owner = {"apiVersion": quota["apiVersion"], "kind": "Shoot", "name": "gone", "uid": "gone"}
    quota["metadata"]["ownerReferences"] = [owner]
    assert server.request("POST", QUOTAS, quota).status_code == 201


def test_a_shutdown_does_not_wait_for_the_webhook_of_a_controller(tmp_path) -> None:
    with a_server(tmp_path, silent) as (server, hooks):
        create_garbage(server)
        hooks.wait_for_calls(1)

        assert server.stop() == 0
        assert "context deadline exceeded" not in server.log()


async def test_a_client_cannot_keep_an_object_by_writing_it_during_every_call(tmp_path) -> None:
    numbers = count()

    def overtake(request: Object) -> Object:
        quota = request["oldObject"]
        labelled = {**quota, "metadata": quota["metadata"] | {"labels": {"n": str(next(numbers))}}}
        return {"allowed": server.request("PUT", GARBAGE, labelled).status_code == 200}

    with a_server(tmp_path, overtake) as (server, hooks):
        create_garbage(server)

        await until(lambda: server.request("GET", GARBAGE).status_code == 404, in_thread=True)
        assert len(hooks.calls) == 3
