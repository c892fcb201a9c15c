"""The options of `quotaapi meter`."""

import pytest

from apis.garden.v1beta1.metering.meter_status import MAX_EXCLUDED
from quotaapi.cli.meter.flags import parse
from tests.helpers.facts import mentions

EXAMPLE_URL = "https://meter.example.com:8443"


@pytest.mark.parametrize(
    ("arguments", "facts"),
    [
        ("", ["--listen", "--url", "--observe"]),
        ("--url=https://meter.example.com", ["--listen IP:PORT"]),
        ("--listen=0.0.0.0:8443", ["0.0.0.0", "--url", "--service"]),
        ("--listen=127.0.0.1", ["--listen", "a port"]),
        ("--url=http://meter", ["--url", "http://meter", EXAMPLE_URL]),
        ("--url=https://meter/path", ["--url", "https://meter/path", EXAMPLE_URL]),
        ("--url=https://meter:port", ["--url", "https://meter:port", EXAMPLE_URL]),
        ("--service=meter:0", ["--service", "0", "port"]),
        ("--service=meter --url=https://meter", ["--service", "--url", "not allowed"]),
        ("--observe --uninstall", ["--observe", "--uninstall", "not allowed"]),
        ("--observe --cluster=East/1", ["--cluster", "MeteredCluster"]),
        ("--observe --quota-kubeconfig=/nowhere", ["--quota-kubeconfig", "/nowhere"]),
    ],
)
def test_a_mistake_is_explained(arguments: str, facts: list[str], capsys) -> None:
    with pytest.raises(SystemExit, match="2"):
        parse(arguments.split())

    # The usage, which comes before the error, mentions every flag.
    assert mentions(capsys.readouterr().err.splitlines()[-1], *facts)


def test_a_meter_excludes_no_more_namespaces_than_its_status_can_list(capsys) -> None:
    exclusions = [f"--exclude-namespace=team-{number}" for number in range(MAX_EXCLUDED - 2)]

    parse(["--observe", *exclusions[1:]])
    with pytest.raises(SystemExit, match="2"):
        parse(["--observe", *exclusions])

    assert mentions(capsys.readouterr().err, "--exclude-namespace", len(exclusions))


def test_the_url_defaults_to_the_address_of_the_port() -> None:
    assert parse(["--listen=[::1]:8443"]).url == "https://[::1]:8443"
