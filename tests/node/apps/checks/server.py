"""Answers only for the host in its argument, only over HTTPS, and has three paths that redirect."""

import http.server
import os
import signal
import sys


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        host = self.headers["Host"]
        address, port = self.connection.getsockname()
        targets = {"/loop": "/loop", "/tls": f"https://{address}:{port}/tls", "/away": f"https://{host}/in?key=k"}
        target = targets.get(self.path)
        if host != sys.argv[1]:
            self.send_error(400)
        elif self.headers["X-Forwarded-Proto"] != "https":
            self.send_error(403)
        else:
            self.send_response(302 if target else 200)
            if target:
                self.send_header("Location", target)
            self.end_headers()
            self.wfile.write(f"Found. Redirecting to {target}".encode() if target else b"well")


signal.signal(signal.SIGTERM, lambda *_: sys.exit())
http.server.ThreadingHTTPServer(("", int(os.environ["PORT"])), Handler).serve_forever()
