#!/usr/bin/env -S python3 -B
"""Records what a release stores.

record.py host FOLDER EXECUTABLE     runs `up`: its state folder, and the answers of its control socket
record.py cluster FOLDER             reads the cluster of `make upgrade`, from the folder of its user
record.py data FOLDER LOCATION       the same for people, add-ons and backups; LOCATION is the folder of the backups
"""

import json
import shutil
import sys
import tarfile
from collections.abc import Callable
from pathlib import Path

import lab
from json_lines import Json

# Larger files of a registry are layers with BusyBox.
SMALL = 16 * 1024


def write(path: Path, value: Json) -> None:
    path.write_text(json.dumps(value, indent=1, sort_keys=True) + "\n")


def pack(archive: Path, folder: Path, keep: Callable[[tarfile.TarInfo], bool]) -> None:
    def chosen(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
        entry.uname = entry.gname = ""
        return entry if keep(entry) else None

    # The folder of a database holds nearly the same files three times, which only xz finds.
    is_xz = archive.suffix == ".xz"
    with tarfile.open(archive, "w:xz", preset=9) if is_xz else tarfile.open(archive, "w:gz") as file:
        file.add(folder, ".", filter=chosen)


def host(folder: Path, executable: Path) -> None:
    lab.isolate()
    # The folder names the executable, and must not tell where that is here.
    with lab.farm(Path(shutil.copy(executable, lab.WORK / "bko-install"))) as (api, key):
        calls = [("GET", "/info"), ("GET", "/projects"), ("POST", f"/projects/{key}/accept")]
        calls.append(("POST", f"/projects/{key}/stop"))
        write(folder / "control.json", {path: lab.ask("control.sock", method, path) for method, path in calls})
        lab.until("the daemon has ended", lambda: '"phase":"Idle"' in lab.ask("control.sock", "GET", "/projects")[1])
        # It is killed with a build in flight, and with changes in its journal.
        lab.ask(api, "POST", "/route", {"repo": "github.com/acme/blog", "arch": "amd64", "name": "web"})
    unwanted = ("./.bko-reserve", "./caches/")
    pack(
        folder / "state.tar.gz",
        lab.STATE,
        lambda entry: (
            entry.name.startswith(f"./caches/{key}")
            or not (entry.name.startswith(unwanted) or entry.name.endswith("/log"))
        ),
    )


def stored(*words: str) -> Json:
    objects = lab.kubectl("get", *words)["items"]
    for it in objects:
        it["metadata"].pop("managedFields", None)
    return objects


def cluster(folder: Path) -> None:
    kinds = [crd["metadata"]["name"] for crd in stored("crds")]
    write(folder / "objects.json", stored("-A", ",".join(kinds)))
    maps = stored("configmaps", "-n", "buildkit-operator")
    write(folder / "record.json", [it for it in maps if it["metadata"]["name"].startswith("bko-install")])
    if Path("tree").exists():
        shutil.copytree("tree/gitops", folder / "tree/gitops", dirs_exist_ok=True)
        pack(folder / "registry.tar.gz", volume("bko-apps", "registry"), lambda entry: entry.size <= SMALL)


def volume(namespace: str, claim: str = "") -> Path:
    """The folder of the claim whose name begins so."""
    for it in stored("persistentvolumes"):
        owner = it["spec"].get("claimRef", {})
        if owner.get("namespace") == namespace and owner["name"].startswith(claim):
            return Path((it["spec"].get("hostPath") or it["spec"]["local"])["path"])
    raise RuntimeError(f"{namespace} has no claim {claim}")


def secret(namespace: str, name: str) -> Json:
    return lab.kubectl("get", "secret", "-n", namespace, name)["data"]


def data(folder: Path, location: Path) -> None:
    console = folder / "console"
    console.mkdir(exist_ok=True)
    for name in ("console.dump", "ci-token", "person/bko-install/sign-in.json"):
        shutil.copyfile(name, console / Path(name).name)
    dump = "pg_dump --host=/run/postgresql --username=postgres --schema=bko_console --no-owner --no-acl console"
    sql = lab.run("kubectl", "-n", "bko-console", "exec", "control-plane-db-0", "--", *dump.split())
    (console / "console.sql").write_text(sql)

    pack(folder / "history.tar.gz", volume("buildkit-operator", "history"), lambda _: True)
    write(folder / "history.json", {name: json.loads(Path(f"{name}.json").read_text()) for name in ("builds", "log")})

    shutil.copytree(location, folder / "backups", dirs_exist_ok=True)
    shutil.copyfile("key.txt", folder / "key.txt")
    keys = {**secret("bko-apps", "bko-apps-key"), **secret("app-notes", "bko-backups")}
    write(folder / "dump-keys.json", keys)
    # The server is idle, so this is the disk as a crash would leave it.
    pack(folder / "postgres.tar.xz", volume("app-notes", "postgres-db"), lambda _: True)
    if Path("workflows.yaml").exists():
        workflows(folder)
    if Path("stacks.yaml").exists():
        stacks(folder)


def workflows(folder: Path) -> None:
    """The location and the objects already hold the log, the repositories, images, connections and rehearsals."""
    shutil.copyfile("moment", folder / "moment.txt")
    state = stored("configmaps,secrets", "-n", "bko-apps", "--field-selector=metadata.name=bko-notify")
    write(folder / "notifier.json", {it["kind"]: it for it in state})
    digest = lab.kubectl("get", "apps.shpyrd.io", "-n", "app-notes", "notes")["spec"]["source"]["blob"]["sha256"]
    shutil.copyfile(next(volume("bko-apps", "registry").rglob(f"{digest}*")), folder / "pushed.packs")


def stacks(folder: Path) -> None:
    """The location, the objects and the record already hold the dumps, the stack, the saves and the own component."""
    shutil.copyfile("totp-key", folder / "console/totp-key")
    shutil.copyfile("bundle.tar", folder / "bundle.tar")
    write(folder / "stack-keys.json", secret("app-shop", "bko-backups"))
    pack(folder / "export.tar.gz", Path("export"), lambda _: True)
    pack(folder / "mariadb.tar.xz", volume("app-shop", "mariadb-db"), lambda _: True)
    pack(folder / "logs.tar.gz", volume("bko-apps", "logs"), lambda _: True)


def main(verb: str = "", name: str = "", *more: str) -> None:
    if (verb, len(more)) not in [("host", 1), ("cluster", 0), ("data", 1)] or not name:
        sys.exit(__doc__)
    folder = Path(name).resolve()
    folder.mkdir(parents=True, exist_ok=True)
    if verb == "host":
        host(folder, Path(more[0]).resolve())
    elif verb == "data":
        data(folder, Path(more[0]))
    else:
        cluster(folder)


if __name__ == "__main__":
    main(*sys.argv[1:])
