# strict.py HOST CA: verifies the server on file descriptor 3 as Python 3.13 does by default, sends its standard input,
# and prints four bytes of the answer.
import socket
import ssl
import sys

context = ssl.create_default_context(cafile=sys.argv[2])
context.verify_flags |= ssl.VERIFY_X509_STRICT
connection = socket.socket(fileno=3)
connection.setblocking(True)
with context.wrap_socket(connection, server_hostname=sys.argv[1]) as server:
    server.sendall(sys.stdin.buffer.read())
    sys.stdout.buffer.write(server.makefile("rb").read(4))
