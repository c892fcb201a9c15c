"""The guide to `quotaapi verify` says how to recover from a binding that was removed behind the server's back."""

from base64 import b64encode
from pathlib import Path

from apis.garden.storage_keys import object_key
from tests.helpers.clients.api import Api
from tests.helpers.etcd.filling import call
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until


async def test_a_shoot_can_be_deleted_once_its_binding_is_back(tmp_path: Path, own_etcd_url: str) -> None:
    key = f"/store/{object_key('crosssecretbindings', 'garden-dev', 'binding')}"
    arguments = ("--etcd-prefix", "/store", "--resync-interval", "200ms")
    with ServerProcess(tmp_path, etcd_servers=own_etcd_url, arguments=arguments) as server:
        async with server.client() as session:
            api = Api(session)
            await api.have(a_profile(), a_quota(metrics={"cpu": "100"}), a_binding(quotas=["quota"]), a_shoot())
            await call(own_etcd_url, "kv/deleterange", {"key": b64encode(key.encode()).decode()})

            async def is_removed() -> bool:
                return (await api.get("CrossSecretBinding", "garden-dev", "binding")).status == 404

            await until(is_removed)
            assert (await api.delete("Shoot", "garden-dev", "shoot")).status == 500

            await api.have(a_binding(quotas=["quota"]))

            assert (await api.delete("Shoot", "garden-dev", "shoot")).status == 200

            async def is_released() -> bool:
                return (await api.used("garden-trial", "quota"))["cpu"] == "0"

            await until(is_released)
