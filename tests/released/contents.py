#!/usr/bin/env -S python3 -B
"""Puts what releases have stored on an API server, and lists what an executable reads of it. Needs root.

contents.py check EXECUTABLE RELEASE...     fails when a command fails, or a line of a release's contents.txt is lost
contents.py write EXECUTABLE RELEASE        writes that file
"""

import json
import re
import shutil
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from json_lines import Json, contents, documents
from lab import HERE, Word, api_server, isolate, kubectl, run

DEFINITION = re.compile(r'^kind: "?CustomResourceDefinition', re.M)
IMAGE = ["--image", "registry.example/bko-install:1"]
VERSION_LABEL = "app.kubernetes.io/version"
# Without pods, nothing is ready and much is missing. The exit codes say so.
CODES = (0, 1, 3, 4)


def lines(executable: Path, release: Path) -> Iterator[str]:
    stored = [it for name in ("objects.json", "record.json") for it in json.loads((release / name).read_text())]
    tree = release / "tree"
    has_backups = (release / "backups").exists()
    with api_server():
        if has_backups:
            yield from archive(executable, release)
        install_definitions(executable, tree.exists())
        restore(stored)
        commands = ["cluster status -o json", "cluster plan -o json", "cluster check -o json", "ps --all --format json"]
        if tree.exists():
            commands += ["pkg status -o json", "cell list -o json", "cell show c0 -o json", "cell stores c0 -o json"]
            commands += [
                f"app {verb} --app hello --json" for verb in ("list", "info", "builds", "releases", "volumes list")
            ]
            exported = run(executable, "pkg", "export", "--env", "dev", "--dir", tree)
            for it in documents(run("kubectl", "create", "--dry-run=client", "-o=json", "-f", "-", stdin=exported)):
                yield from contents(f"tree {it['kind']} {it['metadata']['name']} ", it)
        if has_backups:
            # The record names this Secret, which is the operator's to make.
            run("kubectl", "create", "namespace", "bko-backup")
            keys = [f"--from-literal={name}=none" for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")]
            run("kubectl", "create", "secret", "generic", "s3", "--namespace=bko-backup", *keys)
            commands += [f"app {kind} list --app notes --json" for kind in ("pg", "redis")]
        for command in commands:
            if not documents(run(executable, *command.split(), codes=CODES)):
                raise RuntimeError(f"`{command}` has printed nothing")
        yield from contents("history ", json.loads(run(executable, "cluster", "history", "-o", "json")))
    for folder in ("default.etcd", "export"):
        shutil.rmtree(folder)


def archive(executable: Path, release: Path) -> Iterator[str]:
    """Its entries with their checksums. A restore on an empty cluster must be able to make a plan of it."""
    source: list[Word] = ["--from", release / "backups", "--identity", release / "key.txt", "--json"]
    yield from contents("archive ", json.loads(run(executable, "cluster", "backups", *source))["index"])
    run(executable, "cluster", "restore", *source, *IMAGE, "--dry-run")


def install_definitions(executable: Path, has_families: bool) -> None:
    """Installs the CRDs of an export."""
    families = ["--profile", "apps", "--set", "delivery.enabled=true"] if has_families else []
    run(executable, "export", "--dir", "export", *IMAGE, *families)
    files = [file for file in Path("export").rglob("*.yaml") if DEFINITION.search(file.read_text())]
    run("kubectl", "create", *(f"--filename={file}" for file in files))
    run("kubectl", "wait", "--for=condition=Established", "--timeout=2m", "crds", "--all")


def restore(objects: list[Json]) -> None:
    """Writes the objects, owners first. The API server must keep all that they hold."""
    for name in {it["metadata"].get("namespace") for it in objects} - {None}:
        run("kubectl", "create", "namespace", name)
    uids: dict[str, str] = {}
    for stored in sorted(objects, key=lambda it: "ownerReferences" in it["metadata"]):
        text = json.dumps(stored)
        for old, new in uids.items():
            text = text.replace(old, new)
        wanted = json.loads(text)
        # What `ps` prints of a project depends on how long ago it was used.
        if "lastBuildTime" in wanted.get("status", {}):
            wanted["status"]["lastBuildTime"] = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        metadata = wanted.pop("metadata")
        uid, _ = metadata.pop("uid"), metadata.pop("resourceVersion")
        # The installer owns what it has labelled with its version, and the next version changes that label.
        is_installed = VERSION_LABEL in metadata.get("labels", {})
        verb = ["apply", "--server-side", "--field-manager=bko-install"] if is_installed else ["create"]
        live = kubectl(*verb, "-f", "-", stdin=json.dumps({**wanted, "metadata": metadata}))
        uids[uid] = live["metadata"]["uid"]
        if "status" in wanted:
            live = kubectl(
                "replace", "--subresource=status", "-f", "-", stdin=json.dumps({**live, "status": wanted["status"]})
            )
        name = f"{wanted['kind']} {metadata['name']} "
        if lost := set(contents(name, wanted)) - set(contents(name, live)):
            raise RuntimeError("the API server has not kept:\n" + "\n".join(sorted(lost)))


def main(verb: str = "", program: str = "", *releases: str) -> None:
    if verb not in ("check", "write") or not releases:
        sys.exit(__doc__)
    executable = Path(program).resolve()
    isolate()
    for release in releases:
        listing, found = HERE / release / "contents.txt", set(lines(executable, HERE / release))
        if verb == "write":
            listing.write_text("\n".join(sorted(found)) + "\n")
        elif lost := set(listing.read_text().splitlines()) - found:
            sys.exit(f"error: these contents of {release} are lost:\n" + "\n".join(sorted(lost)))


if __name__ == "__main__":
    main(*sys.argv[1:])
