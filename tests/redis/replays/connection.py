"""A raw connection that sends no handshake or other implicit commands."""

import socket
from contextlib import ExitStack

from servers import PATIENCE_S


class ErrorReply(Exception):
    pass


class Connection(ExitStack):
    def __init__(self, address):
        super().__init__()
        self.socket = self.enter_context(socket.create_connection(address, PATIENCE_S))
        self.replies = self.enter_context(self.socket.makefile("rb"))

    def call(self, *command):
        [reply] = self.pipeline(command)
        if isinstance(reply, ErrorReply):
            raise reply
        return reply

    def pipeline(self, *commands):
        """Sends the commands in one write. An error is a reply like any other."""
        frames = []
        for command in commands:
            words = [str(word).encode("latin-1") for word in command]
            frames += [b"*%d\r\n" % len(words), *(b"$%d\r\n%b\r\n" % (len(word), word) for word in words)]
        self.socket.sendall(b"".join(frames))
        return [self.read() for _ in commands]

    def read(self):
        line = self.replies.readline().decode("latin-1")
        assert line.endswith("\r\n"), "the server has closed the connection"
        kind, rest = line[0], line[1:-2]
        match kind:
            case "+":
                return rest
            case "-":
                return ErrorReply(rest)
            case ":":
                return int(rest)
            case "_":
                return None
            case "$" | "*" if rest == "-1":
                return None
            case "$" | "=":
                return self.replies.read(int(rest) + 2)[:-2].decode("latin-1")
            case "*" | ">":
                return [self.read() for _ in range(int(rest))]
            case "%":
                return {self.read(): self.read() for _ in range(int(rest))}
        raise AssertionError(f"no lock client expects {line!r}")

    def eval(self, script, keys, *arguments):
        return self.call("EVAL", script, len(keys), *keys, *arguments)
