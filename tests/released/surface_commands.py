"""What needs no server: verbs, flags, defaults, variables, values, names of metrics, routes, and some JSON."""

import json
import re
import subprocess
from collections.abc import Iterator
from functools import cache
from pathlib import Path

from fields import Json, contents, fields
from lab import HERE, REPO, Page, Word, run
from surface_host import routes

OPTION = re.compile(r"^ {2}(?:(-\w), | {4})(--[\w-]+)|^ {2}(-\w)\b", re.M)
MANUAL = ["farm", "delivery", "apps", "reference"]


def lines(executable: Path, _release: Path, page: Page) -> Iterator[str]:
    yield from verb(executable, [])
    for role in ("--roles=packages", "--roles=apps-controller", "--roles=console"):
        if succeeds(executable, "server", role, "--help"):
            yield from verb(executable, ["server", role])
    yield from values(executable)
    yield from variables(executable, page)
    yield from metrics(page)
    yield from printed(executable)
    # Another test holds this document to the console's code.
    if document := page("docs/reference/console-openapi.json"):
        yield from (f"console {line}" for line in routes(json.loads(document)))


def verb(executable: Path, words: list[str]) -> Iterator[str]:
    """Reads `--help`. Global options count at the root alone."""
    text, name = run(executable, *words, "--help"), " ".join(["bko-install", *words])
    yield f"verb {name}"
    if words:
        text = re.sub(r"^Global options:\n(?: .*\n|\n)*", "", text, flags=re.M)
    for entry in re.split(r"\n(?=\S| {2}-\w| {6}--)", text):
        if found := OPTION.match(entry):
            names = [flag for flag in found.groups() if flag]
            if names[-1] not in ("--help", "--version") or not words:
                yield from flag(name, names, entry)
    listed = "".join(re.findall(r"^(?:Commands|\S.* commands):\n((?: .*\n)+)", text, re.M))
    for below in re.findall(r"^ {2}(\S+)", listed, re.M):
        if below != "help":
            yield from verb(executable, [*words, below])


def flag(verb: str, names: list[str], entry: str) -> Iterator[str]:
    text, prefix = " ".join(entry.split()), f"flag {verb} {names[-1]}"
    aliases = re.findall(r"--[\w-]+", " ".join(re.findall(r"\[alias(?:es)?: ([^]]*)\]", text)))
    yield from (f"flag {verb} {name}" for name in names + aliases)
    yield from (f"{prefix} reads {name}" for name in re.findall(r"\[env: (\w+)", text))
    # A default of several words is a description. Only what comes first of "main, else …" is a promise.
    yield from (f"{prefix} = {value}" for value in re.findall(r"\[default: (\S*?)(?:\](?= |$)|, else )", text))
    words = re.findall(r"^ +- ([^\s:]+)", entry.partition("Possible values:")[2], re.M)
    for listed in re.findall(r"\[possible values: ([^]]*)\]", text):
        words += listed.split(", ")
    yield from (f"{prefix} takes {word}" for word in words)


def values(executable: Path) -> Iterator[str]:
    listed = json.loads(run(executable, "profile", "list", "-o", "json"))
    for profile in listed["profiles"] if isinstance(listed, dict) else listed:
        shown = json.loads(run(executable, "profile", "show", profile["name"], "-o", "json"))
        yield f"profile {profile['name']}"
        for value in shown["values"]:
            name = value["name"]
            yield from (f"value {name} = {entry}" for entry in entries(value["default"]))
            if words := re.search(r"enum \((.*)\)", value["type"]):
                yield from (f"value {name} takes {word}" for word in words.group(1).split(", "))
            if value["source"] not in ("default", "this executable"):
                yield from (f"profile {profile['name']} sets {name} = {entry}" for entry in entries(value["value"]))
        yield from (f"component {component['name']}" for component in shown["components"])


def entries(value: Json) -> list[str]:
    """A map is listed key by key, so that it may gain keys."""
    parts = [{key: inner} for key, inner in value.items()] if isinstance(value, dict) and value else [value]
    return [json.dumps(part, sort_keys=True) for part in parts]


def variables(executable: Path, page: Page) -> Iterator[str]:
    """Some belong to no flag. They are those that the manual names and the executable holds."""
    program, text = executable.read_bytes(), "".join(page(f"docs/{name}/*.md") for name in MANUAL)
    names = set(re.findall(r"\b(?:BUILDKIT_OPERATOR|BKO|DK|SHPYRD|GITHUB|GITLAB|GITEA)_[A-Z_]*[A-Z]\b", text))
    return (f"variable {name}" for name in names if name.encode() in program)


def metrics(page: Page) -> Iterator[str]:
    """A process shows no metric that has no series yet. Other tests hold these pages to the code."""
    text = page("docs/reference/metrics.md") + page("docs/delivery/monitoring.md")
    for name, labels, kind in re.findall(r"^\| `(\w+)(?:\{(.*?)\})?` \| (counter|gauge|histogram|info)", text, re.M):
        yield f"metric {name} is {kind}"
        yield from (f"metric {name} has {label.strip()}" for label in labels.split(",") if label)


def printed(executable: Path) -> Iterator[str]:
    commands: dict[str, list[Word]] = {
        "key": ["--repo", REPO, "--arch", "amd64"],
        "profile list": [],
        "profile show": [],
        "images list": [],
        "export": ["--dir", "export", "--image", "registry.example/bko-install:1"],
    }
    if succeeds(executable, "pkg", "--help"):
        source = HERE / "../delivery/released/6ca6f3f/source"
        commands["pkg build"] = [source, "--layout", "layout"]
        commands["pkg inspect"] = [source / "../layout"]
        yield from fields("json pkg lint", run(executable, "pkg", "lint", "-o", "json", codes=(1, 2)))
    for name, words in commands.items():
        if "--output" in run(executable, *name.split(), "--help"):
            yield from fields(f"json {name}", run(executable, *name.split(), *words, "-o", "json"))
    yield from contents("key", json.loads(run(executable, "key", *commands["key"], "-o", "json")))


def succeeds(*words: Word) -> bool:
    return subprocess.run(words, capture_output=True).returncode == 0


@cache
def is_accepted(executable: Path, line: str) -> bool:
    """Whether a name that is shown no more still works."""
    if found := re.fullmatch(r"flag bko-install((?: [^ -]\S*)*(?: --roles=\S+)?) (-\S+)(?: takes (\S+))?", line):
        verb, flag, word = found.groups()
        tried = subprocess.run([executable, *verb.split(), flag, *filter(None, [word]), "--help"], capture_output=True)
        return tried.returncode == 0 or (not word and b"a value is required" in tried.stderr)
    if found := re.fullmatch(r"verb bko-install (.*)", line):
        return succeeds(executable, *found.group(1).split(), "--help")
    if found := re.fullmatch(r"(?:value|profile \S+ sets) (\S+) = (.*)", line):
        name, value = found.groups()
        Path("retired.yaml").write_text(
            "".join(f"{{{key}: " for key in name.split(".")) + value + "}" * len(name.split("."))
        )
        shown = run(executable, "profile", "show", "--values", "retired.yaml", "-o", "json", codes=(0, 2))
        return bool(shown) and all(known["name"] != name for known in json.loads(shown)["values"])
    if found := re.fullmatch(r"variable (\w+)", line):
        return found.group(1).encode() in executable.read_bytes()
    return False
