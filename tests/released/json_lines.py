"""JSON documents as lines."""

import json
from collections.abc import Iterator
from typing import Any, TypeAlias

Json: TypeAlias = Any


def contents(path: str, value: Json) -> Iterator[str]:
    """Every field with its value. An empty list or map is a value."""
    if isinstance(value, dict) and value:
        for key, inner in value.items():
            yield from contents(f"{path}.{key}", inner)
    elif isinstance(value, list) and value:
        for at, inner in enumerate(value):
            yield from contents(f"{path}[{at}]", inner)
    else:
        yield f"{path} = {json.dumps(value)}"


def documents(text: str) -> list[Json]:
    """One document, or several in a row."""
    found, rest = [], text.strip()
    while rest:
        document, end = json.JSONDecoder().raw_decode(rest)
        found.append(document)
        rest = rest[end:].lstrip()
    return found
