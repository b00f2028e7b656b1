"""Prints docs/http-api.md with its generated parts renewed from the OpenAPI document on standard input.

The generated parts are the table of calls and the beginning of each call's section, up to the marker END.
"""

import json
import re
import sys
from pathlib import Path

PAGE = Path(__file__).parent.parent / "docs/http-api.md"
END = "<!-- generated up to here -->"
SECTION = re.compile(rf"^### ([^\n]+)\n\n`([A-Z]+ /[^`]*)`.*?{END}", re.MULTILINE | re.DOTALL)
TABLE = re.compile(r"^\| method and path \|.*\n(\|.*\n)*", re.MULTILINE)
# Nearly every call can answer with these codes, so the sections leave them out.
COMMON_CODES = {"not_found", "upgrade_pending"}


def operations(api):
    for path, item in api["paths"].items():
        for method, operation in {**item, **item.get("x-additional-operations", {})}.items():
            if "responses" in operation:
                yield f"{method.upper()} {path}", operation


def json_fields(api, message):
    """Yields the name, schema and necessity of each field of a request or response."""
    reference = message.get("content", {}).get("application/json", {}).get("schema", {}).get("$ref", "")
    schema = api["components"]["schemas"].get(reference.rpartition("/")[2], {})
    for name, field in schema.get("properties", {}).items():
        yield name, field, name in schema.get("required", [])


def description(schema):
    texts = (part.get("description", "") for part in [schema, schema.get("schema", {}), *schema.get("oneOf", [])])
    return " ".join(" ".join(texts).split())


def inputs(api, call, operation):
    for name, field, is_required in json_fields(api, operation.get("requestBody", {})):
        yield f"`{name}`" + (" (required)" if is_required else ""), description(field)
    for parameter in operation.get("parameters", []):
        name = parameter["name"]
        if f"{{{name}}}" not in call:
            yield f"`?{name}`" if parameter["in"] == "query" else f"header `{name}`", description(parameter)


def link(text, title):
    return f"[{text}](#{title.lower().replace(' ', '-')})"


def section(api, title, call, operation, explained_in):
    """An input that an earlier section explains becomes a link to that section."""
    rows, repeated = [], {}
    for name, text in inputs(api, call, operation):
        first = explained_in.setdefault((name, text), title)
        if first == title:
            rows.append(f"| {name} | {text} |")
        else:
            repeated.setdefault(first, []).append(name)
    lines = [f"### {title}", "", f"`{call}`", ""]
    if rows:
        lines += ["| input | meaning |", "| --- | --- |", *rows, ""]
    lines += [f"- Input as in {link(first, first)}: {', '.join(names)}" for first, names in repeated.items()]
    responses = operation["responses"]
    success = responses.get("200", {})
    fields = sorted(json_fields(api, success), key=lambda field: not field[2])
    answer = [f"`{name}`" + ("" if is_required else "?") for name, _, is_required in fields]
    if answer := answer or [f"`{kind}`" for kind in success.get("content", {})]:
        lines.append(f"- Answer: {', '.join(answer)}")
    texts = " ".join(description(responses.get(status, {})) for status in ["404", "409"])
    if codes := [f"`{code}`" for code in re.findall(r"`(\w+)`:", texts) if code not in COMMON_CODES]:
        lines.append(f"- Errors: {', '.join(codes)}")
    return "\n".join([*lines, "", END])


def render(api, page):
    calls = dict(operations(api))
    titles = {call: title for title, call in SECTION.findall(page)}
    if gone := titles.keys() - calls.keys():
        sys.exit(f"{PAGE}: remove the sections of the calls that no longer exist: {sorted(gone)}")
    for call in sorted(calls.keys() - titles.keys()):
        titles[call] = re.sub("([A-Z])", r" \1", calls[call]["operationId"]).capitalize()
        page += f"\n### {titles[call]}\n\n`{call}`\n{END}\n"
    explained_in = {}
    page = SECTION.sub(lambda old: section(api, old[1], old[2], calls[old[2]], explained_in), page)
    table = "| method and path | does |\n| --- | --- |\n"
    for call, title in titles.items():
        summary = " ".join(calls[call]["summary"].split()).split(". ")[0].rstrip(".")
        table += f"| {link(f'`{call}`', title)} | {summary} |\n"
    return TABLE.sub(lambda _: table, page)


if __name__ == "__main__":
    sys.stdout.buffer.write(render(json.load(sys.stdin.buffer), PAGE.read_text(encoding="utf-8")).encode())
