"""Stands in for GitHub and GitLab, with the repository team/shop. A page of any list holds one item.

Usage: server.py PORT GITHUB_OPENAPI. A request that breaks the vendor's description gets 400, and the log says why.
GitHub's answers are the examples of its OpenAPI. GitLab's parameters and fields are those of docs.gitlab.com/api.
Each token has a quota. Answers have ETags, and at GitHub a 304 costs nothing.
"""

import copy
import gzip
import hashlib
import itertools
import json
import re
import sys
import time
import traceback
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import parse_qsl

import jsonschema

with open(sys.argv[2], encoding="utf-8") as file:
    OPENAPI = json.load(file)

IDS = itertools.count(100)
TIME = "2026-01-02T03:04:05.000+01:00"
BASE, MIDDLE, HEAD, FORK = (digit * 40 for digit in "abc2")
OPEN, CLOSED = [5, 4, 2, 1], [3]
FILES = [("web/old", "web/new"), ("api/b", "api/b")]
STATE = dict(
    statuses=[dict(id=id, sha=HEAD, name="ci", state=state) for id, state in [(1, "pending"), (2, "success")]],
    comments=[dict(id=3, body="Nice.", edits=0)],
    hooks=[dict(id=4, url="https://other.example", secret="of another")],
    followed=0,
    requests=0,
    used={},
)
QUOTAS = {"canary-token": 5000, "canary-scarce": 2}
# Repositories that answer badly: status, body, headers.
BAD = dict(
    moved=(301, b"canary", {"Location": "/followed"}),
    page=(200, b"<html>canary", {}),
    huge=(200, b" " * (9 << 20) + b"[]", {}),
    down=(503, b"canary", {}),
    limited=(403, b"canary", {"Retry-After": "7"}),
    secondary=(403, dict(message="You have exceeded a secondary rate limit, canary."), {}),
)
MISSING = (404, dict(message="Not Found"), {})


def page(items, query, wrap=lambda items: items):
    at = int(query["page"])
    return 200, wrap(items[at - 1 : at]), {"Link": '</followed>; rel="next"'} if at < len(items) else {}


def add(name, /, **fields):
    STATE[name].append(dict(fields, id=next(IDS)))


def edit_comment(id, body):
    (comment,) = (comment for comment in STATE["comments"] if comment["id"] == int(id))
    comment.update(body=body, edits=comment["edits"] + 1)


def delete_hook(id):
    STATE["hooks"] = [hook for hook in STATE["hooks"] if hook["id"] != int(id)]
    return 204, b"", {}


def statuses(sha):
    return [status for status in STATE["statuses"] if status["sha"] == sha]


def resolved(node):
    if isinstance(node, list):
        return [resolved(item) for item in node]
    if not isinstance(node, dict):
        return node
    if "$ref" in node:
        _, _, section, name = node["$ref"].split("/")
        return resolved(OPENAPI["components"][section][name])
    return {key: resolved(value) for key, value in node.items()}


def described(method, path, query, body):
    """Checks a request. Returns the operation's path below the repository, its values, and the example answer."""
    root = "/repos/{owner}/{repo}"
    templates = [
        one[len(root) :] for one, methods in OPENAPI["paths"].items() if one.startswith(root) and method in methods
    ]
    pattern = lambda template: re.sub(r"\{\w+\}", "([^/]+)", template)
    template = min((one for one in templates if re.fullmatch(pattern(one), path)), key=lambda one: one.count("{"))
    operation = OPENAPI["paths"][root + template][method]
    parameters = {one["name"]: one["schema"] for one in resolved(operation["parameters"])}
    for key, value in query.items():
        jsonschema.Draft4Validator(parameters[key]).validate(int(value) if value.isdigit() else value)
    if "requestBody" in operation:
        schema = resolved(operation["requestBody"]["content"]["application/json"]["schema"])
        jsonschema.Draft4Validator(schema).validate(body)
        assert body.keys() <= schema["properties"].keys(), body
    content = operation["responses"][min(operation["responses"])].get("content", {})
    examples = resolved(content.get("application/json", {}).get("examples", {}))
    example = next((one["value"] for one in examples.values()), None)
    return template, re.fullmatch(pattern(template), path).groups(), example


def github(method, path, query, body):
    template, values, example = described(method.lower(), path, query, body)
    value = values[0] if values else None

    def request(example, number):
        answer = dict(copy.deepcopy(example), number=number, state="open" if number in OPEN else "closed")
        answer["head"].update(sha=str(number) * 40, ref=f"topic-{number}")
        answer["head"]["repo"]["id"] += number == 2
        return answer

    def files(example):
        return [
            dict(example, filename=new, **({} if old == new else dict(previous_filename=old))) for old, new in FILES
        ]

    match method, template:
        case "GET", "":
            return 200, dict(example, default_branch="main"), {}
        case "GET", "/pulls":
            return page([request(example[0], number) for number in OPEN], query)
        case "GET", "/pulls/{pull_number}":
            return (200, request(example, int(value)), {}) if int(value) in OPEN + CLOSED else MISSING
        case "GET", "/pulls/{pull_number}/files":
            return page(files(example[0]), query)
        case "GET", "/tarball/{ref}":
            return 302, b"", {"Location": f"/codeload/{value}"}
        case "GET", "/commits/{ref}":
            commit = dict(example["commit"], message="Subject\n\nBody", author=dict(name="Ada"))
            return 200, dict(example, sha=value, commit=commit), {}
        case "GET", "/compare/{basehead}":
            status = {BASE: "ahead", FORK: "diverged"}.get(value[:40])
            first = example["commits"][0]
            commits = [
                dict(first, sha=sha, commit=dict(first["commit"], message="Subject\n\nBody")) for sha in (MIDDLE, HEAD)
            ]
            answer = dict(example, status=status, commits=commits, total_commits=2, files=files(example["files"][0]))
            return (200, answer, {}) if status else MISSING
        case "GET", "/commits/{ref}/status":
            newest = {one["name"]: dict(example["statuses"][0], **one, context=one["name"]) for one in statuses(value)}
            return page(list(newest.values()), query, lambda items: dict(example, statuses=items))
        case "GET", "/commits/{ref}/check-runs":
            states = [("queued", None), ("completed", "success")]
            runs = [dict(example["check_runs"][0], name="test", status=a, conclusion=b) for a, b in states]
            return page(runs, query, lambda items: dict(example, check_runs=items))
        case "POST", "/statuses/{sha}":
            assert len(body["description"]) <= 140
            add("statuses", sha=value, name=body.pop("context"), **body)
        case "GET", "/issues/{issue_number}/comments":
            return page([dict(example[0], **comment) for comment in STATE["comments"]], query)
        case "POST", "/issues/{issue_number}/comments":
            add("comments", body=body["body"], edits=0)
        case "PATCH", "/issues/comments/{comment_id}":
            edit_comment(value, body["body"])
        case "GET", "/hooks":
            return page(
                [dict(example[0], id=hook["id"], config=dict(url=hook["url"])) for hook in STATE["hooks"]], query
            )
        case "POST", "/hooks":
            assert all(hook["url"] != body["config"]["url"] for hook in STATE["hooks"]), "the hook exists"
            add("hooks", url=body["config"]["url"], secret=body["config"]["secret"])
        case "DELETE", "/hooks/{hook_id}":
            return delete_hook(value)
        case _:
            raise LookupError(template)
    return 201 if method == "POST" else 200, example, {}


def gitlab(method, path, query, body):
    values = re.findall(r"/([0-9a-f]+)(?=/|$)", path)
    route, given = (method, re.sub(r"/[0-9a-f]+(?=/|$)", "/:", path)), {**query, **body}

    def takes(required="", optional=""):
        required = set(required.split())
        assert required <= given.keys() <= required | set(optional.split()) | {"page", "per_page"}, given

    def request(number):
        return dict(
            id=number + 1000,
            iid=number,
            title="Title",
            state="opened" if number in OPEN else "merged",
            web_url=f"https://gitlab.example.com/team/shop/-/merge_requests/{number}",
            author=dict(username="ada"),
            source_branch=f"topic-{number}",
            target_branch="main",
            source_project_id=3 + (number == 2),
            target_project_id=3,
            sha=str(number) * 40,
            draft=False,
            updated_at=TIME,
        )

    diffs = [dict(old_path=old, new_path=new) for old, new in FILES]
    match route:
        case "GET", "":
            return 200, dict(id=3, default_branch="main"), {}
        case "GET", "/merge_requests":
            takes(optional="state order_by sort")
            assert (given["state"], given["order_by"]) == ("opened", "updated_at"), given
            return page([request(number) for number in OPEN], query)
        case "GET", "/merge_requests/:":
            return (200, request(int(values[0])), {}) if int(values[0]) in OPEN + CLOSED else MISSING
        case "GET", "/merge_requests/:/diffs":
            takes()
            return page(diffs, query)
        case "GET", "/repository/archive.tar.gz":
            takes("sha")
            return 200, gzip.compress(given["sha"].encode()), {}
        case "GET", "/repository/compare":
            takes("from to")
            line = [(MIDDLE, BASE), (HEAD, MIDDLE)]
            commits = [dict(id=a, parent_ids=[b], title="Subject", author_name="Ada", created_at=TIME) for a, b in line]
            answer = dict(commits=commits, diffs=diffs, compare_timeout=False)
            return (200, answer, {}) if given["from"] in (BASE, FORK) else MISSING
        case "GET", "/repository/commits/:":
            takes(optional="stats")
            return 200, dict(id=values[0], title="Subject", author_name="Ada", created_at=TIME), {}
        case "GET", "/repository/commits/:/statuses":
            takes()
            listed = [dict(one, status=one["state"], state=None, allow_failure=False) for one in statuses(values[0])]
            return page(listed[::-1], query)
        case "POST", "/statuses/:":
            takes("state", "name description target_url")
            assert body["state"] in ("pending", "running", "success", "failed", "canceled"), body
            before = [one["state"] for one in statuses(values[0]) if one["name"] == body["name"]]
            assert [*before[-1:], body["state"]] != ["pending", "pending"], "no such transition"
            if values[0] == FORK:
                return MISSING
            add("statuses", sha=values[0], **body)
        case "GET", "/merge_requests/:/notes":
            takes(optional="order_by sort")
            return page(STATE["comments"], query)
        case "POST", "/merge_requests/:/notes":
            takes("body")
            add("comments", body=body["body"], edits=0)
        case "PUT", "/merge_requests/:/notes/:":
            takes("body")
            edit_comment(values[1], body["body"])
        case "GET", "/hooks":
            takes()
            return page([dict(id=hook["id"], url=hook["url"]) for hook in STATE["hooks"]], query)
        case "POST", "/hooks":
            takes("url", "token enable_ssl_verification push_events merge_requests_events pipeline_events")
            add("hooks", url=body["url"], secret=body["token"])
        case "DELETE", "/hooks/:":
            return delete_hook(values[0])
        case _:
            raise LookupError(route)
    return 201 if method == "POST" else 200, {}, {}


class Handler(BaseHTTPRequestHandler):
    def serve(self):
        path, _, query = self.path.partition("?")
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        try:
            status, answer, headers = self.answer(path, dict(parse_qsl(query)), body)
        except Exception:
            traceback.print_exc()
            status, answer, headers = 400, {}, {}
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(answer if isinstance(answer, bytes) else json.dumps(answer).encode())

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = serve

    def answer(self, path, query, body):
        token = self.headers.get("Authorization")
        STATE["followed"] += path == "/followed"
        if path == "/state":
            return 200, STATE, {}
        if path.startswith("/codeload/"):
            assert token is None, "the token has followed a redirect"
            return 200, gzip.compress(path.split("/")[2].encode()), {}
        if token not in [f"Bearer {known}" for known in QUOTAS]:
            return 401, dict(message="canary"), {}
        return self.metered(token.removeprefix("Bearer "), path, query, body)

    def metered(self, token, path, query, body):
        STATE["requests"] += 1
        is_github, used = path.startswith("/api/v3/"), STATE["used"]
        if used.setdefault(token, 0) >= QUOTAS[token]:
            status, answer, headers = 403 if is_github else 429, dict(message="API rate limit exceeded"), {}
        else:
            status, answer, headers = self.route(path, query, body)
            if (self.command, status) == ("GET", 200):
                # Equal for all tokens, so that a client which mixes up their answers gets a 304 that a test can see.
                headers = dict(headers, ETag=f'W/"{hashlib.sha256(repr(answer).encode()).hexdigest()}"')
                if self.headers.get("If-None-Match") == headers["ETag"]:
                    status, answer = 304, b""
            used[token] += not (is_github and status == 304)
        prefix = "X-RateLimit" if is_github else "RateLimit"
        quota = dict(Limit=QUOTAS[token], Remaining=QUOTAS[token] - used[token], Reset=int(time.time()) + 1800)
        return status, answer, headers | {f"{prefix}-{name}": value for name, value in quota.items()}

    def route(self, path, query, body):
        if found := re.fullmatch(r"/api/v3/repos/team/(\w+)(.*)", path):
            return BAD.get(found[1]) or github(self.command, found[2], query, body)
        return gitlab(self.command, re.fullmatch(r"/api/v4/projects/team%2Fshop(.*)", path)[1], query, body)


HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
