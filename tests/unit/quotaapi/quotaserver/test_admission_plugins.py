"""The names that --disable-admission-plugins knows are those of the plugins that the server runs."""

from unittest.mock import MagicMock

import pytest

from quotaapi.apiserver.options.config import ConfigError
from quotaapi.quotaserver.admission_plugins import build_plugins
from quotaapi.quotaserver.config import OPTIONAL_PLUGINS, REQUIRED_PLUGINS, QuotaConfig, validate_plugins
from tests.helpers.facts import mentions


def running(*disabled: str) -> set[str]:
    """Returns the names of the plugins in both chains of a server that belongs to a cluster."""
    config = QuotaConfig(disable_admission_plugins=disabled)
    built = build_plugins(MagicMock(), MagicMock(config=config), MagicMock())
    chains = built.for_clients, built.for_controllers
    return {type(plugin).__name__ for chain in chains for plugin in (*chain.mutating, *chain.validating)}


def test_every_plugin_is_either_optional_or_required() -> None:
    # Quota admission runs after the chains.
    assert sorted([*OPTIONAL_PLUGINS, *REQUIRED_PLUGINS]) == sorted([*running(), "QuotaAdmission"])


# The server disables ResourceQuota before it builds the chains, by not watching the cluster's ResourceQuotas.
@pytest.mark.parametrize("name", [name for name in OPTIONAL_PLUGINS if name != "ResourceQuota"])
def test_disabling_an_optional_plugin_removes_only_that_one(name: str) -> None:
    assert running() - running(name) == {name}


def test_the_check_of_a_meters_expressions_cannot_be_disabled() -> None:
    with pytest.raises(ConfigError) as refused:
        validate_plugins(QuotaConfig(disable_admission_plugins=["MeterExpressions"]))

    assert mentions(str(refused.value), "MeterExpressions", "cannot be disabled")
