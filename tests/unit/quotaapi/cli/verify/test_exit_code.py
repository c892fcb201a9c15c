"""Only wrong totals give the exit code 1, which raises a critical alert."""

from unittest.mock import patch

from quotaapi.cli.verify import command


def test_a_crash_is_not_reported_as_wrong_totals(capsys) -> None:
    with patch.object(command, "etcd_client", side_effect=RuntimeError("unforeseen")):
        assert command.run(["--etcd-servers=http://127.0.0.1:1"]) == 2

    assert "unforeseen" in capsys.readouterr().err
