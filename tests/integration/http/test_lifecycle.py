"""Start, log, files and exit code of a server process."""

import re
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator

import pytest

from apis.meta.encoding import codec
from tests.helpers.facts import mentions
from tests.helpers.network.pki import Authority
from tests.helpers.objects.builders import a_quota
from tests.helpers.server.process import GROUP_PATH, READY_SECONDS, ROOT, ServerProcess
from tests.helpers.server.python_process import python

pytestmark = pytest.mark.integration
needs_curl = pytest.mark.skipif(shutil.which("curl") is None, reason="there is no curl")

QUOTAS = "namespaces/garden-trial/quotas"


def test_sigterm_ends_watches_and_the_process_cleanly_and_stored_objects_remain(tmp_path) -> None:
    server = ServerProcess(tmp_path / "data")
    with server:
        made = server.request("POST", QUOTAS, a_quota(name="kept"))
        assert made.status_code == 201, made.text
        context = server.ssl_context()
        with (
            socket.create_connection(("127.0.0.1", server.port)) as raw,
            context.wrap_socket(raw, server_hostname="127.0.0.1") as watch,
        ):
            watch.settimeout(20)
            watch.sendall(
                f"GET {GROUP_PATH}/quotas?watch=1&allowWatchBookmarks=true HTTP/1.1\r\nHost: x\r\n\r\n".encode()
            )
            received = b""
            while b'"ADDED"' not in received:
                received += watch.recv(65536)

            code = server.stop()

            while chunk := watch.recv(65536):
                received += chunk
        assert code == 0, server.log()
        assert b'"type":"BOOKMARK"' in received
        assert received.endswith(b"0\r\n\r\n")
        assert "Traceback" not in server.log()
        certificate = (tmp_path / "data" / "ca.crt").read_bytes()

        server.start()

        assert (tmp_path / "data" / "ca.crt").read_bytes() == certificate
        assert server.request("GET", f"{QUOTAS}/kept").status_code == 200


@pytest.fixture
def hang_up_counts() -> Iterator[None]:
    """Restore the default of SIGHUP, because nohup makes this process and its children ignore it."""
    before = signal.signal(signal.SIGHUP, signal.SIG_DFL)
    yield
    signal.signal(signal.SIGHUP, before)


@pytest.mark.usefixtures("hang_up_counts")
def test_the_end_of_its_terminal_ends_it_cleanly(tmp_path) -> None:
    with ServerProcess(tmp_path / "data") as server:
        code = server.end(signal.SIGHUP)

        assert (code, "stopped" in server.log()) == (0, True), server.log()


@needs_curl
def test_the_printed_lines_can_be_pasted_whatever_the_directory_is_called(tmp_path) -> None:
    with ServerProcess(tmp_path / "a directory's name") as server:
        curl = next(line for line in server.log().splitlines() if line.startswith("  curl "))

        done = subprocess.run(["sh", "-c", curl], capture_output=True, timeout=20, check=False)

        assert b"APIResourceList" in done.stdout, done.stderr


@needs_curl
@pytest.mark.parametrize("names", ["IP:127.0.0.1", "DNS:*.example.org,DNS:example.org,DNS:localhost"])
def test_the_printed_commands_fit_the_configured_certificate(tmp_path, names) -> None:
    cert = str(tmp_path / "tls.crt")
    key = str(tmp_path / "tls.key")
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
         "-keyout", key, "-out", cert, "-subj", "/CN=own", "-addext", f"subjectAltName={names}"],
        check=True, capture_output=True, timeout=20,
    )  # fmt: skip
    pair = ("--tls-cert-file", cert, "--tls-private-key-file", key)
    server = ServerProcess(tmp_path / "data", arguments=pair)
    server.launch()
    try:
        deadline = time.monotonic() + READY_SECONDS
        while "  curl " not in server.log():
            assert time.monotonic() < deadline, server.log()
            time.sleep(0.05)  # polls another process
        curl = next(line for line in server.log().splitlines() if line.startswith("  curl "))

        done = subprocess.run(["sh", "-c", curl], capture_output=True, timeout=20, check=False)
    finally:
        server.stop()

    assert b"APIResourceList" in done.stdout, done.stderr


def test_every_request_is_logged_at_verbosity_3(tmp_path) -> None:
    with ServerProcess(tmp_path / "data", arguments=("--v", "3")) as server:
        server.request("GET", f"{QUOTAS}?limit=7", headers={"User-Agent": 'an "agent"'})
        server.request("GET", f"{QUOTAS}/absent%0Aforged")
        server.stop()
        lines = [line for line in server.log().splitlines() if "quotaapi.http: " in line]

    listed, absent = (line for line in lines if "/readyz" not in line)
    # A request that happens to be slow is logged as a warning, with its steps at the end.
    assert re.match(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z [IW] quotaapi\.http: HTTP ", listed)
    assert 'verb="LIST"' in listed
    assert f'URI="{GROUP_PATH}/{QUOTAS}?limit=7"' in listed
    assert 'user="admin"' in listed
    assert r'userAgent="an \"agent\""' in listed
    assert "resp=200" in listed.split()
    assert "resp=404" in absent.split()


def test_the_startup_message_says_how_to_reach_the_server_and_what_is_not_checked(tmp_path) -> None:
    with ServerProcess(tmp_path / "data") as server:
        log = server.log()
        config = codec.decode_yaml((tmp_path / "data" / "admin.kubeconfig").read_bytes()).value

        assert "kubectl --kubeconfig" in log
        assert "curl --cacert" in log
        assert "namespaces and secrets do not have to exist" in log
        assert config["clusters"][0]["cluster"]["server"] == server.url


def test_a_port_in_use_is_an_error_that_names_it_without_a_trace(tmp_path) -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        port = taken.getsockname()[1]
        ended = subprocess.run(
            [sys.executable, "-m", "quotaapi", "serve", "--secure-port", str(port), "--data-dir", tmp_path / "data"],
            cwd=ROOT,
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )

    assert ended.returncode == 1
    assert "cannot serve: " in ended.stderr
    assert f"127.0.0.1:{port}" in ended.stderr
    assert "Traceback" not in ended.stderr


@pytest.mark.parametrize("names", [("server.crt", "server.key"), ("admin.kubeconfig",)], ids="+".join)
def test_someone_elses_files_stop_the_server_before_it_changes_anything(tmp_path, names) -> None:
    data = tmp_path / "data"
    data.mkdir()
    pair = Authority(tmp_path / "own", "own-ca").server("own")
    files = {"server.crt": pair.cert.read_text(), "server.key": pair.key.read_text(), "admin.kubeconfig": "users: []"}
    for name in names:
        (data / name).write_text(files[name])
    mode = data.stat().st_mode

    # The port is taken, so that the server ends even if it accepts the directory.
    with socket.create_server(("127.0.0.1", 0)) as taken:
        ended = python.run("-m", "quotaapi", "serve", f"--secure-port={taken.getsockname()[1]}", f"--data-dir={data}")

    assert (ended.returncode, data.stat().st_mode) == (1, mode)
    assert {path.name: path.read_text() for path in data.iterdir()} == {name: files[name] for name in names}
    assert mentions(ended.stderr, *names, "--data-dir")
