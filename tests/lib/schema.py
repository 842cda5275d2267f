"""What of JSON Schema the files in docs/schema/ use, and no more: an unknown word in them is an error. check(KIND, document) gives
what is wrong with it, or nothing. Run: schema.py KIND <document."""
import json
import os
import re
import sys

FOLDER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../docs/schema")
TYPES = {"object": dict, "array": list, "string": str, "boolean": bool, "null": type(None), "integer": int, "number": (int, float)}
NOTES = {"$schema", "title", "description", "format"}
loaded = {}


def load(name):
    if name not in loaded:
        with open(os.path.join(FOLDER, name), encoding="utf-8") as file:
            loaded[name] = json.load(file)
    return loaded[name]


def has_type(value, names):
    names = [names] if isinstance(names, str) else names
    return any(isinstance(value, TYPES[name]) and (name == "boolean" or not isinstance(value, bool)) for name in names)


def walk(value, schema, at):
    if "$ref" in schema:
        name, path = schema["$ref"].split("#")
        schema = load(name)
        for step in path.strip("/").split("/"):
            schema = schema[step]
    for word in set(schema) - NOTES - {"type", "required", "properties", "items", "enum", "const", "pattern", "minimum", "additionalProperties",
                                       "anyOf"}:
        yield f"{at}: the schema has a word that is not known here: {word}"
    if "type" in schema and not has_type(value, schema["type"]):
        yield f"{at}: {type(value).__name__} instead of {schema['type']}"
        return
    if "const" in schema and value != schema["const"]:
        yield f"{at}: {value!r} instead of {schema['const']!r}"
    if "enum" in schema and value not in schema["enum"]:
        yield f"{at}: {value!r} is none of {schema['enum']}"
    if "pattern" in schema and isinstance(value, str) and not re.search(schema["pattern"], value):
        yield f"{at}: {value!r} does not match {schema['pattern']}"
    if "minimum" in schema and value is not None and value < schema["minimum"]:
        yield f"{at}: {value} is below {schema['minimum']}"
    if schema.get("anyOf") and all(any(walk(value, {**schema, **choice, "anyOf": None}, at)) for choice in schema["anyOf"]):
        yield f"{at}: it fits none of {schema['anyOf']}"
    if isinstance(value, dict):
        for name in schema.get("required", []):
            if name not in value:
                yield f"{at}: {name} is missing"
        known, others = schema.get("properties", {}), schema.get("additionalProperties")
        for name, part in value.items():
            if name in known or others:
                yield from walk(part, known.get(name, others), f"{at}.{name}")
            else:
                yield f"{at}: {name} is in no schema"
    if isinstance(value, list) and "items" in schema:
        for i, part in enumerate(value):
            yield from walk(part, schema["items"], f"{at}[{i}]")


def check(kind, document):
    return list(walk(document, load(kind + ".json"), kind))


if __name__ == "__main__":
    wrong = check(sys.argv[1], json.load(sys.stdin))
    print("\n".join(wrong[:10]))
    sys.exit(1 if wrong else 0)
