"""The options of `quotaapi meter`."""

import pytest

from quotaapi.cli.meter.flags import parse


@pytest.mark.parametrize(
    ("arguments", "told"),
    [
        ("", "or --observe to count without a webhook"),
        ("--url=https://meter.example.com", "--listen IP:PORT"),
        ("--listen=0.0.0.0:8443", "needs --url or --service"),
        ("--listen=127.0.0.1", "needs a port"),
        ("--url=http://meter", "must be a URL such as https://"),
        ("--url=https://meter/path", "must be a URL such as https://"),
        ("--url=https://meter:port", "must be a URL such as https://"),
        ("--service=meter:0", "is not a port"),
        ("--service=meter --url=https://meter", "not allowed with"),
        ("--observe --uninstall", "not allowed with"),
        ("--observe --shoot=dev", "must have the form NAMESPACE/NAME"),
        ("--observe --shoot=garden-blue/dev", "needs --quota-kubeconfig"),
        ("--observe --quota-kubeconfig=/nowhere", "--quota-kubeconfig /nowhere: No such file"),
    ],
)
def test_a_mistake_is_explained(arguments: str, told: str, capsys) -> None:
    with pytest.raises(SystemExit, match="2"):
        parse(arguments.split())

    assert told in capsys.readouterr().err


def test_the_url_defaults_to_the_address_of_the_port() -> None:
    assert parse(["--listen=[::1]:8443"]).url == "https://[::1]:8443"
