#!/usr/bin/env python3
"""Resident memory of a gateway around bursts of connections, to compare allocators.

    benches/burst.py EXECUTABLE...

A burst is 2,500 connections on loopback that each send 4,000 bytes of an
unfinished ClientHello and then close. A stand-in plays an empty cluster.
"""
import http.server
import re
import resource
import socket
import subprocess
import sys
import tempfile
import threading
import time

KUBECONFIG = """{apiVersion: v1, kind: Config, current-context: x, users: [{name: x, user: {}}],
 contexts: [{name: x, context: {cluster: x, user: x}}], clusters: [{name: x, cluster: {server: 'http://127.0.0.1:PORT'}}]}"""
HELLO = bytes.fromhex("1603010fa001000f9c0303").ljust(4000, b"\0")


class EmptyCluster(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response_only(200)
        self.end_headers()
        if "watch=" in self.path:
            time.sleep(3600)
        self.wfile.write(b'{"metadata": {"resourceVersion": "1"}, "items": []}')


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def resident(process, after):
    time.sleep(after)
    with open(f"/proc/{process.pid}/status") as status:
        return int(re.search(r"VmRSS:\s+(\d+)", status.read())[1]) / 1024


def measure(executable, kubeconfig):
    port = free_port()
    flags = [f"--kubeconfig={kubeconfig}", f"--listen=127.0.0.1:{port}", f"--metrics-addr=127.0.0.1:{free_port()}"]
    gateway = subprocess.Popen([executable, "server", "--quiet", "--roles=gateway", "--domain=ci.test", *flags])
    try:
        idle, peak = resident(gateway, 2), 0
        for _ in range(3):
            clients = []
            for number in range(2500):
                clients.append(socket.create_connection(("127.0.0.1", port), 10, (f"127.0.0.{2 + number % 16}", 0)))
                clients[-1].sendall(HELLO)
            peak = max(peak, resident(gateway, 1))
            for client in clients:
                client.close()
        print(f"{executable}: idle {idle:.1f} MiB, in a burst {peak:.1f}, 15 s after {resident(gateway, 15):.1f}")
    finally:
        gateway.kill()
        gateway.wait()


resource.setrlimit(resource.RLIMIT_NOFILE, (4096, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
cluster = http.server.ThreadingHTTPServer(("127.0.0.1", 0), EmptyCluster)
threading.Thread(target=cluster.serve_forever, daemon=True).start()
with tempfile.NamedTemporaryFile("w") as file:
    file.write(KUBECONFIG.replace("PORT", str(cluster.server_port)))
    file.flush()
    for argument in sys.argv[1:]:
        measure(argument, file.name)
