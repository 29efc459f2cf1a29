"""A stand-in for the few calls of the Docker engine's API that loading and listing images need. It cannot build.

Usage: engine.py SOCKET FILE. It appends the tags of each image that is loaded to FILE, one on each line.
"""

import io
import json
import socketserver
import sys
import tarfile
from http.server import BaseHTTPRequestHandler

TAGS: set[str] = set()


class Engine(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def answer(self, status: int, document: object) -> None:
        body = json.dumps(document).encode()
        self.send_response(status)
        self.send_header("Api-Version", "1.47")
        self.send_header("Ostype", "linux")
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def chunked_body(self) -> bytes:
        chunks = []
        while size := int(self.rfile.readline(), 16):
            chunks.append(self.rfile.read(size))
            self.rfile.readline()
        self.rfile.readline()
        return b"".join(chunks)

    def do_HEAD(self) -> None:
        self.do_GET()

    def do_GET(self) -> None:
        if self.path.endswith(("/_ping", "/info", "/version")):
            self.answer(200, {"OSType": "linux", "ApiVersion": "1.47"})
        elif "/images/json" in self.path:
            self.answer(200, [{"Id": "sha256:" + "0" * 64, "RepoTags": [tag], "RepoDigests": []} for tag in TAGS])
        else:
            self.answer(404, {"message": f"the stand-in has no {self.path}"})

    def do_POST(self) -> None:
        if "/images/load" not in self.path:
            self.close_connection = True
            self.answer(404, {"message": f"the stand-in has no {self.path}"})
            return
        with tarfile.open(fileobj=io.BytesIO(self.chunked_body())) as archive:
            manifest = archive.extractfile("manifest.json")
            images = json.load(manifest) if manifest else []
        tags = [tag for image in images for tag in image["RepoTags"] or []]
        TAGS.update(tags)
        with open(sys.argv[2], "a", encoding="utf-8") as loaded:
            loaded.writelines(f"{tag}\n" for tag in tags)
        self.answer(200, {"stream": "Loaded image\n"})

    def address_string(self) -> str:
        return "client"


socketserver.ThreadingUnixStreamServer(sys.argv[1], Engine).serve_forever()
