"""JSON documents and their schemas as lines."""

import json
from collections.abc import Callable, Iterator
from typing import Any, TypeAlias

Json: TypeAlias = Any
TYPES = {bool: "boolean", int: "number", float: "number", str: "string", list: "array", dict: "object"}


def leaves(value: Json, path: str = "", index: Callable[[int], str] = lambda _: "") -> Iterator[tuple[str, Json]]:
    """Every path with what is there. An empty list or map is a leaf."""
    if isinstance(value, dict) and value:
        for key, inner in value.items():
            yield from leaves(inner, f"{path}.{key}", index)
    elif isinstance(value, list) and value:
        for at, inner in enumerate(value):
            yield from leaves(inner, f"{path}[{index(at)}]", index)
    else:
        yield path or ".", value


def documents(text: str) -> list[Json]:
    """One document, or several in a row."""
    found, rest = [], text.strip()
    while rest:
        document, end = json.JSONDecoder().raw_decode(rest)
        found.append(document)
        rest = rest[end:].lstrip()
    return found


def fields(prefix: str, text: str) -> Iterator[str]:
    """The fields of printed JSON, with their types. What is null or empty has no type, and may be filled later."""
    for document in documents(text):
        for path, value in leaves(document):
            parts = path.split(".")
            yield from (
                f"{prefix} {'.'.join(parts[:end]).removesuffix('[]')}"
                for end in range(2, len(parts) + 1)
                if path != "."
            )
            if value not in (None, [], {}):
                yield f"{prefix} {path} is {TYPES[type(value)]}"


def contents(prefix: str, value: Json) -> Iterator[str]:
    """The fields with their values."""
    return (f"{prefix} {path} = {json.dumps(leaf)}" for path, leaf in leaves(value, index=str))


def schema(prefix: str, node: Json, written: bool, named: Json = None, path: str = "") -> Iterator[str]:
    """The fields of an OpenAPI schema. Those that programs have `written` must not become required."""
    if "$ref" in node:
        node = named[node["$ref"].rsplit("/", 1)[1]]
    here, kinds = f"{prefix} {path or '.'}", node.get("type", [])
    yield from (f"{here} is {kind}" for kind in ([kinds] if isinstance(kinds, str) else kinds) if kind != "null")
    yield from (f"{here} takes {json.dumps(word)}" for word in node.get("enum", []) if word is not None)
    if "default" in node:
        yield f"{here} = {json.dumps(node['default'], sort_keys=True)}"
    for name, inner in node.get("properties", {}).items():
        if written and name not in node.get("required", []) and not f"{path}.{name}".startswith(".status"):
            yield f"{prefix} {path}.{name} is optional"
        yield from schema(prefix, inner, written, named, f"{path}.{name}")
    for key, suffix in [("items", "[]"), ("additionalProperties", ".*")]:
        if isinstance(node.get(key), dict):
            yield from schema(prefix, node[key], written, named, path + suffix)
    for inner in node.get("allOf", []) + node.get("oneOf", []) + node.get("anyOf", []):
        yield from schema(prefix, inner, written, named, path)
