"""Writes the types and signatures of rustdoc's JSON as Rust does, without what a caller cannot notice.

Names of parameters and lifetimes are left out. A type is called by its last name, so it may move behind a `pub use`.
"""

from typing import Any

Json = Any


def variant(value: Json) -> tuple[str, Json]:
    """The name and the content of an enum, as serde writes one."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def lifetime(name: str | None) -> list[str]:
    return [name] if name == "'static" else []


def arguments(given: Json) -> str:
    kind, inner = variant(given or "none")
    if kind == "parenthesized":
        return f"({', '.join(map(written, inner['inputs']))}){result(inner['output'])}"
    if kind != "angle_bracketed":
        return ""
    words = []
    for sort, argument in map(variant, inner["args"]):
        if sort == "lifetime":
            words += lifetime(argument)
        else:
            words.append(written(argument) if sort == "type" else argument["expr"] if sort == "const" else "_")
    for constraint in inner["constraints"]:
        sort, binding = variant(constraint["binding"])
        said = f" = {written(binding['type'])}" if sort == "equality" else f": {bounds(binding)}"
        words.append(constraint["name"] + said)
    return f"<{', '.join(words)}>" if words else ""


def named(path: Json) -> str:
    return str(path["path"].rsplit("::", 1)[-1]) + arguments(path["args"])


def bounds(given: Json) -> str:
    words = []
    for kind, bound in map(variant, given):
        if kind == "trait_bound":
            words.append("?" * (bound["modifier"] == "maybe") + named(bound["trait"]))
        elif kind == "outlives":
            words += lifetime(bound)
    return " + ".join(sorted(words))


def result(output: Json) -> str:
    return f" -> {written(output)}" if output else ""


def call(signature: Json) -> str:
    inputs = [("self: " if name == "self" else "") + written(kind) for name, kind in signature["inputs"]]
    return f"({', '.join(inputs)}){result(signature['output'])}"


def written(given: Json) -> str:
    kind, inner = variant(given)
    match kind:
        case "resolved_path":
            return named(inner)
        case "generic" | "primitive":
            return str(inner)
        case "borrowed_ref":
            return "&" + " ".join(
                lifetime(inner["lifetime"]) + ["mut"] * inner["is_mutable"] + [written(inner["type"])]
            )
        case "raw_pointer":
            return f"*{'mut' if inner['is_mutable'] else 'const'} {written(inner['type'])}"
        case "tuple":
            return f"({', '.join(map(written, inner))})"
        case "slice":
            return f"[{written(inner)}]"
        case "array":
            return f"[{written(inner['type'])}; {inner['len']}]"
        case "impl_trait":
            return f"impl {bounds(inner)}"
        case "dyn_trait":
            return "dyn " + " + ".join(sorted(named(one["trait"]) for one in inner["traits"]))
        case "function_pointer":
            return f"fn{call(inner['sig'])}"
        case "qualified_path":
            return f"{written(inner['self_type'])}::{inner['name']}"
    raise ValueError(f"rustdoc has a kind of type that this script lacks: {kind}")


def signature(function: Json) -> str:
    """What follows the name of a function."""
    names, wanted = [], []
    for parameter in function["generics"]["params"]:
        kind, inner = variant(parameter["kind"])
        if kind != "lifetime" and not inner.get("is_synthetic"):
            names.append(parameter["name"])
            wanted += [(parameter["name"], bounds(inner.get("bounds", [])))]
    for kind, inner in map(variant, function["generics"]["where_predicates"]):
        if kind == "bound_predicate":
            wanted.append((written(inner["type"]), bounds(inner["bounds"])))
    clauses = sorted(f"{name}: {needs}" for name, needs in wanted if needs)
    generics = f"<{', '.join(names)}>" if names else ""
    return generics + call(function["sig"]) + (f" where {', '.join(clauses)}" if clauses else "")
