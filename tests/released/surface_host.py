"""A farm on one host after a build: routes, listeners, metrics, the control socket, and the JSON of commands."""

import json
import re
from collections.abc import Iterator
from pathlib import Path

from fields import Json, fields, schema
from lab import REPO, Page, ask, farm, run


def lines(executable: Path, _release: Path, _page: Page) -> Iterator[str]:
    with farm(executable) as (api, key):
        yield from routes(json.loads(ask(api, "GET", "/openapi.json")[1]))
        for where in (8080, 8081, "api.sock", "control.sock"):
            yield from answers(where)
        for path in ("/info", "/projects", "/projects/{key}"):
            yield from fields(f"control GET {path}", ask("control.sock", "GET", path.format(key=key))[1])
        metrics = ask(8081 if api == 8080 else "control.sock", "GET", "/metrics")[1]
        yield from (f"up shows {name} as {kind}" for name, kind in re.findall(r"^# TYPE (\S+) (\S+)", metrics, re.M))

        routed = ask(api, "POST", "/route", {"repo": REPO, "arch": "amd64"})[1]
        yield from fields("json POST /route", routed)
        ask(api, "POST", "/complete", {field: json.loads(routed)[field] for field in ("key", "buildId")})
        yield from fields("json credentials", run(executable, "credentials", "--format", "json"))
        yield from (
            f"credentials sets {name}" for name in re.findall(r"^export (\w+)", run(executable, "credentials"), re.M)
        )
        yield from fields("json ps", run(executable, "ps", "--format", "json"))
        for verb in ("accept", "stop", "prune", "rm"):
            if "--output" in run(executable, verb, "--help", codes=(0, 2)):
                yield from fields(f"json {verb}", run(executable, verb, key, "-o", "json"))


def answers(where: int | str) -> Iterator[str]:
    for path in ("/healthz", "/readyz", "/metrics", "/projects"):
        try:
            if ask(where, "GET", path)[0] == 200:
                yield f"up serves {path} at {where}"
        except (ConnectionRefusedError, FileNotFoundError):
            return


def routes(document: Json) -> Iterator[str]:
    named = document["components"]["schemas"]
    for path, methods in document["paths"].items():
        for method, call in methods.items():
            route = f"route {method.upper()} {path}"
            yield route
            yield from (f"{route} takes {it['name']} in the {it['in']}" for it in call.get("parameters", []))
            for body in call.get("requestBody", {}).get("content", {}).values():
                yield from schema(f"{route} body", body.get("schema", {}), True, named)
            for status, answer in call["responses"].items():
                yield f"{route} {status}"
                yield from (f"{route} {status} has {header}" for header in answer.get("headers", {}))
                for body in answer.get("content", {}).values():
                    yield from schema(f"{route} {status}", body.get("schema", {}), False, named)
