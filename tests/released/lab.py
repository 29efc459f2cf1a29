"""Real servers for an executable to meet, in namespaces that end with the script."""

import contextlib
import http.client
import json
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TypeVar

from json_lines import Json

T = TypeVar("T")
Word = str | Path

HERE = Path(__file__).resolve().parent
# Below /var/lib, which is empty here. The state folder is the default one of root.
WORK, STATE = Path("/var/lib/work"), Path("/var/lib/bko")
REPO = "github.com/acme/shop"
DEADLINE = 150


def isolate() -> None:
    """Runs this script again with a network, processes and a /var/lib of its own, and a bare environment."""
    if os.getpid() != 1:
        tools = Path(os.environ.get("BKO_CACHE", Path.home() / ".cache/bko"), "bin")
        path = f"{tools}:{os.environ['PATH']}:/usr/sbin:/sbin"
        namespaces = ["--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
        environment = {"PATH": path, "HOME": str(WORK), "KUBECONFIG": str(WORK / "kubeconfig")}
        os.execvpe("unshare", ["unshare", *namespaces, sys.executable, "-B", *sys.argv], environment)
    # The first process of a namespace ignores what it has no handler for.
    signal.signal(signal.SIGTERM, lambda *_: os._exit(143))
    run("ip", "link", "set", "lo", "up")
    run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", "/var/lib")
    WORK.mkdir()
    os.chdir(WORK)


def run(*words: Word, codes: tuple[int, ...] = (0,), stdin: str = "") -> str:
    """The standard output of a command that must end with one of these codes."""
    done = subprocess.run(words, input=stdin, capture_output=True, text=True, timeout=DEADLINE)
    if done.returncode not in codes:
        raise RuntimeError(f"{' '.join(map(str, words))} ended with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout


def until(what: str, look: Callable[[], T]) -> T:
    """The first answer that is neither empty nor an error."""
    end, last = time.monotonic() + DEADLINE, None
    while time.monotonic() < end:
        try:
            if answer := look():
                return answer
        except (OSError, RuntimeError) as error:
            last = error
        time.sleep(0.1)
    raise RuntimeError(f"in vain: {what}: {last}")


@contextlib.contextmanager
def server(*words: Word) -> Iterator[None]:
    """A program that runs meanwhile, and is then killed. After an error its last words are printed."""
    log = WORK / f"{Path(words[0]).name}.log"
    with log.open("w") as file:
        process = subprocess.Popen(words, stdout=file, stderr=file)
    try:
        yield
    except Exception:
        print(*log.read_text().splitlines()[-8:], sep="\n", file=sys.stderr)
        raise
    finally:
        process.kill()
        process.wait()


def ask(where: int | str, method: str, path: str, body: Json = None) -> tuple[int, str]:
    """Status and text of an answer of the farm, at a port of 127.0.0.1 or a socket of its folder."""
    connection = http.client.HTTPConnection("127.0.0.1", where if isinstance(where, int) else 80, timeout=DEADLINE)
    if isinstance(where, str):
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.connect(str(STATE / where))
    token = (STATE / "token").read_text().strip()
    connection.request(method, path, body and json.dumps(body), {"Authorization": f"Bearer {token}"})
    answer = connection.getresponse()
    return answer.status, answer.read().decode()


@contextlib.contextmanager
def farm(executable: Path) -> Iterator[tuple[int | str, str]]:
    """`up` with its defaults, after one build. Yields where the routing API is, and the project's key."""
    with server(executable, "up", "--cgroup="):
        info = until("up answers", lambda: json.loads(ask("control.sock", "GET", "/info")[1]))
        Path("shop").mkdir()
        Path("shop/Dockerfile").write_text("FROM scratch\nCOPY Dockerfile /\n")
        os.chmod("shop/Dockerfile", 0o644)
        run(executable, "build", "--repo", REPO, "--builder", "buildctl", "shop")

        def settled() -> str:
            project = json.loads(ask("control.sock", "GET", "/projects")[1])["projects"][0]
            is_over = "lastBuild" in project and "cache" in project and not project.get("activeBuilds")
            return str(project["key"]) if is_over else ""

        yield "api.sock" if "socket" in info else 8080, until("the farm has heard of the build", settled)


@contextlib.contextmanager
def api_server() -> Iterator[None]:
    """Kubernetes without controllers or nodes, as the context `test`."""
    run("openssl", "genrsa", "-out", "accounts.key", "2048")
    Path("tokens.csv").write_text("admin,admin,admin,system:masters\n")
    cluster = {"server": "https://127.0.0.1:6443", "certificate-authority": str(WORK / "pki/apiserver.crt")}
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "test",
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "admin", "user": {"token": "admin"}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
    }
    Path("kubeconfig").write_text(json.dumps(config))
    flags = """--etcd-servers=http://127.0.0.1:2379 --cert-dir=pki --token-auth-file=tokens.csv --bind-address=127.0.0.1
        --advertise-address=192.0.2.1 --endpoint-reconciler-type=none --service-cluster-ip-range=10.96.0.0/16
        --service-account-issuer=https://kubernetes.default.svc --service-account-key-file=accounts.key
        --service-account-signing-key-file=accounts.key --authorization-mode=RBAC --allow-privileged"""
    with server("etcd", "--unsafe-no-fsync"), server("kube-apiserver", *flags.split()):
        until("the API server is ready", lambda: run("kubectl", "get", "--raw", "/readyz"))
        yield


def kubectl(*words: str, stdin: str = "") -> Json:
    return json.loads(run("kubectl", *words, "-o", "json", stdin=stdin))
