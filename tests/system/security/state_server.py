"""A state server with TLS and a password: state_server.py CERTIFICATE_DIRECTORY USER:PASSWORD. It prints its port."""

import base64
import ssl
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

DIRECTORY, LOGIN = sys.argv[1:]
states = [b""]


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        if self.headers.get("authorization") != "Basic " + base64.b64encode(LOGIN.encode()).decode():
            self.send_error(401)
            return
        if self.command == "POST":
            states.append(body)
            print(self.path, flush=True)
        self.send_response_only(200)
        self.send_header("content-length", str(len(states[-1])))
        self.end_headers()
        self.wfile.write(states[-1])

    def do_POST(self):
        self.do_GET()


context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(f"{DIRECTORY}/tls.crt", f"{DIRECTORY}/tls.key")
server = HTTPServer(("127.0.0.1", 0), Handler)
server.socket = context.wrap_socket(server.socket, server_side=True)
print(server.server_port, flush=True)
server.serve_forever()
