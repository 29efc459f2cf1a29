"""Serves the repositories beside this file through `git http-backend`, and stands in for GitHub and GitLab.

Usage: server.py PORT GITHUB_OPENAPI. A request that breaks the vendor's description gets 400 and the reason.
GitHub's answers are the examples of its OpenAPI. GitLab's fields are those of docs.gitlab.com/api/merge_requests.
"""

import copy
import json
import os
import re
import subprocess
import sys
import traceback
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl

import jsonschema

with open(sys.argv[2], encoding="utf-8") as file:
    OPENAPI = json.load(file)

# Each forge begins with a stranger's request from a fork, whose branch is named like ours.
FORK = dict(number=1, head="promote/totals/dev/c0/9.0.0/0", base="main", title="", body="", labels=[], open=True)
STATE = {"github": [dict(FORK)], "gitlab": [dict(FORK)], "writes": []}


def resolved(node):
    if "$ref" not in node:
        return node
    _, _, section, name = node["$ref"].split("/")
    return OPENAPI["components"][section][name]


def act(forge, method, number, query, fields):
    """The requests that an answer shows. A page holds one."""
    requests = STATE.setdefault(forge, [dict(FORK)])
    if method == "GET":
        return [request for request in requests if request["open"]][int(query["page"]) - 1 :][:1]
    STATE["writes"].append(forge)
    if not number:
        requests.append(dict(number=len(requests) + 1, labels=[], open=True))
    request = requests[int(number or 0) - 1]
    request.update(fields)
    return [request]


def github(method, path, query, body):
    name, kind, number, rest = re.fullmatch(r"/api/v3/repos/team/(github[-\w]*)/(\w+)(?:/(\d+))?(.*)", path).groups()
    template = "/repos/{owner}/{repo}/" + kind + ("/{%s_number}" % kind[:-1] if number else "") + rest
    operation = OPENAPI["paths"][template][method.lower()]
    parameters = {one["name"]: one["schema"] for one in map(resolved, operation["parameters"])}
    for key, value in query.items():
        jsonschema.Draft4Validator(parameters[key]).validate(int(value) if value.isdigit() else value)
    if method != "GET":
        schema = operation["requestBody"]["content"]["application/json"]["schema"]
        jsonschema.Draft4Validator(schema).validate(body)
        assert any(body.keys() <= one.get("properties", {}).keys() for one in schema.get("oneOf", [schema])), body
    status = min(operation["responses"])
    examples = operation["responses"][status]["content"]["application/json"]["examples"]
    example = resolved(next(iter(examples.values())))["value"]
    requests = act(name, method, number, query, dict(body, open=body.get("state") != "closed"))
    if rest:
        return int(status), example
    answers = [copy.deepcopy(example[0] if method == "GET" else example) for _ in requests]
    for answer, request in zip(answers, requests):
        answer.update(number=request["number"], title=request["title"])
        answer["labels"] = [dict(answer["labels"][0], name=name) for name in request["labels"]]
        answer["head"]["ref"], answer["base"]["ref"] = request["head"], request["base"]
        answer["head"]["repo"]["id"] += request["number"] == 1
    return int(status), answers if method == "GET" else answers[0]


def gitlab(method, path, query, body):
    (number,) = re.fullmatch(r"/api/v4/projects/team%2Fgitlab/merge_requests(?:/(\d+))?", path).groups()
    required, optional = {
        ("GET", False): (set(), {"state", "sort", "page", "per_page"}),
        ("POST", False): ({"source_branch", "target_branch", "title"}, {"description"}),
        ("PUT", True): (set(), {"title", "description", "add_labels", "state_event"}),
    }[method, bool(number)]
    given = {**query, **body}
    assert required <= given.keys() <= required | optional, given
    assert all(isinstance(value, str) for value in given.values()) and given.get("state", "opened") == "opened", given
    names = dict(source_branch="head", target_branch="base", title="title", description="body")
    fields = {names[name]: value for name, value in body.items() if name in names}
    if "add_labels" in body:
        fields["labels"] = body["add_labels"].split(",")
    answers = [
        dict(
            {theirs: request[ours] for theirs, ours in names.items()},
            id=request["number"] + 1000,
            iid=request["number"],
            web_url=f"https://gitlab.example.com/team/gitlab/-/merge_requests/{request['number']}",
            author=dict(username="octocat"),
            labels=request["labels"],
            source_project_id=3 + (request["number"] == 1),
            target_project_id=3,
        )
        for request in act("gitlab", method, number, query, dict(fields, open=body.get("state_event") != "close"))
    ]
    return 201 if method == "POST" else 200, answers if method == "GET" else answers[0]


class Handler(BaseHTTPRequestHandler):
    def serve(self):
        path, _, query = self.path.partition("?")
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if ".git/" in path:
            self.wfile.write(self.git(path, query, body))
            return
        status, answer = self.api(path, dict(parse_qsl(query)), json.loads(body or "{}"))
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    do_GET = do_POST = do_PUT = do_PATCH = serve

    def api(self, path, query, body):
        token = self.headers.get("Authorization", "")
        if path == "/state":
            return 200, STATE
        if not token.startswith("Bearer canary-token"):
            return 401, dict(message="Bad credentials")
        if token.endswith("-read") and self.command != "GET":
            return 403, dict(message=f"not accessible by {token}")
        # As GitHub answers the token of Actions: without "issues: write", and where it may not open requests.
        if token.endswith("-pulls") and path.endswith("/labels"):
            return 403, dict(message="Resource not accessible by integration")
        if token.endswith("-actions") and self.command == "POST":
            return 403, dict(message="GitHub Actions is not permitted to create or approve pull requests.")
        try:
            return (github if path.startswith("/api/v3/") else gitlab)(self.command, path, query, body)
        except Exception:
            return 400, dict(message=traceback.format_exc()[-300:])

    def git(self, path, query, body):
        variables = dict(
            PATH=os.environ["PATH"],
            GIT_PROJECT_ROOT=os.path.dirname(__file__),
            GIT_HTTP_EXPORT_ALL="1",
            REMOTE_USER="anybody",
            REQUEST_METHOD=self.command,
            PATH_INFO=path,
            QUERY_STRING=query,
            CONTENT_TYPE=self.headers.get("Content-Type", ""),
            HTTP_CONTENT_ENCODING=self.headers.get("Content-Encoding", ""),
            GIT_PROTOCOL=self.headers.get("Git-Protocol", ""),
        )
        answer = subprocess.run(["git", "http-backend"], input=body, env=variables, stdout=subprocess.PIPE).stdout
        return b"HTTP/1.0" + (answer[7:] if answer.startswith(b"Status:") else b" 200 OK\r\n" + answer)


ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
