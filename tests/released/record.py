#!/usr/bin/env -S python3 -B
"""Records what a release stores.

record.py host FOLDER EXECUTABLE     runs `up`: its state folder, and the answers of its control socket
record.py cluster FOLDER             reads the cluster of the part `upgrade`, from the folder of its user
"""

import json
import shutil
import sys
import tarfile
from collections.abc import Callable
from pathlib import Path

import lab
from fields import Json

# Larger files of a registry are layers with BusyBox.
SMALL = 16 * 1024


def write(path: Path, value: Json) -> None:
    path.write_text(json.dumps(value, indent=1, sort_keys=True) + "\n")


def pack(archive: Path, folder: Path, keep: Callable[[tarfile.TarInfo], bool]) -> None:
    def chosen(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
        entry.uname = entry.gname = ""
        return entry if keep(entry) else None

    with tarfile.open(archive, "w:gz") as file:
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
        for volume in stored("persistentvolumes"):
            if volume["spec"].get("claimRef", {}).get("namespace") == "bko-apps":
                source = volume["spec"].get("hostPath") or volume["spec"]["local"]
                pack(folder / "registry.tar.gz", Path(source["path"]), lambda entry: entry.size <= SMALL)


def main(verb: str = "", name: str = "", *more: str) -> None:
    if (verb, len(more)) not in [("host", 1), ("cluster", 0)] or not name:
        sys.exit(__doc__)
    folder = Path(name).resolve()
    folder.mkdir(parents=True, exist_ok=True)
    if verb == "host":
        host(folder, Path(more[0]).resolve())
    else:
        cluster(folder)


if __name__ == "__main__":
    main(*sys.argv[1:])
