"""`quotaapi doctor` against a stand-alone server."""

import pytest

from quotaapi.__main__ import main
from tests.helpers.facts import mentions
from tests.helpers.server.process import ServerProcess

pytestmark = pytest.mark.integration


def test_the_doctor_says_that_it_needs_a_cluster(server: ServerProcess, capsys) -> None:
    assert main(["doctor", f"--kubeconfig={server.data_dir}/admin.kubeconfig"]) == 2

    assert mentions(capsys.readouterr().err, "Kubernetes cluster", "stand-alone")
