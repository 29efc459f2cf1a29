"""A Celery task, and an API that waits for it: GET /add/2/3 answers 5."""

import re
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from celery import Celery

app = Celery("tasks", backend="rpc://")
# Results come back through a queue that belongs to one thread, so that thread sends every task.
sender = ThreadPoolExecutor(max_workers=1)


@app.task(name="add")
def add(left, right):
    return left + right


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        text = "Try /add/2/3"
        if numbers := re.fullmatch(r"/add/(\d{1,9})/(\d{1,9})", self.path):
            text = sender.submit(lambda: add.delay(*map(int, numbers.groups())).get(timeout=20)).result()
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"{text}\n".encode())


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    ThreadingHTTPServer(("", 8000), Handler).serve_forever()
