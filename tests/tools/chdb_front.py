"""Today's ClickHouse engine, from chdb-core, behind a small copy of the HTTP interface.

    chdb_front.py ADDRESS PORT FOLDER

The engine is real. The sessions are this file's. There are no users, query ids or query log.
"""

import collections
import gzip
import http.server
import sys
import threading
import time
import urllib.parse

import chdb

address, port, folder = sys.argv[1:]
guard = threading.Lock()
# Each running request has a connection of its own. Idle ones are kept by their settings.
idle = collections.defaultdict(list)
sessions = {}
BUSY = float("inf")


def connect():
    return chdb.connect(f"{folder}/data?config-file={folder}/config.xml")


def run(sql, parameters):
    own = ("session_", "database", "query_id", "wait_end_of_query")
    settings = ", ".join(f"{k} = '{v}'" for k, v in parameters.items() if k.startswith("database_") or not k.startswith(own))
    with guard:
        connection, database = idle[settings].pop() if idle[settings] else (connect(), None)
    try:
        if settings and database is None:
            connection.query(f"SET {settings}")
        if database != (wanted := parameters.get("database", "default")):
            connection.query(f"USE `{wanted}`")
            database = wanted
        return connection.query(sql, "TabSeparated").bytes()
    finally:
        idle[settings].append((connection, database))


def run_in_session(sql, parameters):
    name = parameters.get("session_id")
    if name is None:
        return run(sql, parameters)
    with guard:
        if sessions.get(name) == BUSY:
            raise RuntimeError("Code: 373. Session is locked by a concurrent client")
        if "session_check" in parameters and sessions.get(name, 0) < time.monotonic():
            raise RuntimeError("Code: 372. Session not found")
        sessions[name] = BUSY
    try:
        return run(sql, parameters)
    finally:
        sessions[name] = time.monotonic() + int(parameters["session_timeout"])


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        self.answer(200, b"Ok.\n")

    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"]))
        sql = (gzip.decompress(body) if self.headers["content-encoding"] else body).decode()
        try:
            answer = 200, run_in_session(sql, dict(urllib.parse.parse_qsl(self.path.partition("?")[2])))
        except Exception as error:
            answer = 500, str(error).encode()
        self.answer(*answer)

    def answer(self, status, body):
        self.wfile.write(b"HTTP/1.1 %d -\r\ncontent-length: %d\r\n\r\n%b" % (status, len(body), body))


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128


run("SELECT 1", {})
Server((address, int(port)), Handler).serve_forever()
