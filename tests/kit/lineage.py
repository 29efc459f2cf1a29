"""Validates OpenLineage events and their facets: lineage.py SCHEMA_FOLDER EVENTS_FILE."""
import json
import sys
from datetime import datetime
from pathlib import Path

from jsonschema import Draft202012Validator, FormatChecker, RefResolver

schemas = [json.loads(path.read_bytes()) for path in Path(sys.argv[1]).rglob("*.json")]
store = {schema["$id"]: schema for schema in schemas}
assert store, "the schemas are not installed: run `make tools`"


def check(value, url):
    assert url.split("#")[0] in store, f"unknown schema {url}"
    resolver = RefResolver("", {}, store=store)
    Draft202012Validator({"$ref": url}, resolver=resolver, format_checker=FormatChecker()).validate(value)


def check_facet(value):
    if "_schemaURL" in value:
        check(value, value["_schemaURL"])
    return value


events = json.loads(Path(sys.argv[2]).read_bytes(), object_hook=check_facet)
assert events, "there are no events"
for event in events:
    check(event, "https://openlineage.io/spec/2-0-2/OpenLineage.json#/$defs/RunEvent")
    assert datetime.fromisoformat(event["eventTime"]).tzinfo
