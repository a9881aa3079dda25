"""Calls the function CPUInfo through the unix sockets of an agent:

    kith agent --standalone --name alpha --socket-dir /run/kith

`go doc github.com/kith-go/kith/gateway/unixsocket` explains the protocol.
"""
import json, os, socket, struct, tempfile

def send(connection, message):
    data = json.dumps(message).encode()
    connection.sendall(struct.pack(">I", len(data)) + data)

def receive(connection):
    file = connection.makefile("rb")
    return json.loads(file.read(struct.unpack(">I", file.read(4))[0]))

hook = socket.socket(socket.AF_UNIX)
path = os.path.join(tempfile.mkdtemp(), "hook.sock")
hook.bind(path)
hook.listen()

caller = socket.socket(socket.AF_UNIX)
caller.connect("/run/kith/coordinator/alpha.sock")
send(caller, {"id": "1", "task": "CPUInfo", "args": {"guest_id": "a"}, "responsehook": {"Scheme": "unix", "Path": path}})
print(receive(caller))       # {'error': '', 'id': '1', 'result': None, 'stream_url': None}

connection, _ = hook.accept()
print(receive(connection))   # {'error': '', 'id': '1', 'result': [{'processor': 0, 'mhz': 2600}], 'stream_url': None}
send(connection, {})         # the acknowledgement
