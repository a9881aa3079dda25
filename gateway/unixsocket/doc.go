// Package unixsocket connects a node with programs that call functions through unix sockets. These
// are programs that were written for mistifyio/provider and its coordinator, and others that speak
// the same protocol.
//
//	node.Handle("CPUInfo", cpuInfo)
//	err := unixsocket.Serve(ctx, node, unixsocket.Options{Dir: "/run/kith"})
//
// An agent does the same with --socket-dir /run/kith. All sockets are in one directory, for one machine:
//
//	CPUInfo/50-alpha.sock     a function that node alpha handles, with its priority
//	CPUInfo/60-simple.sock    a task of a provider, another program
//	coordinator/alpha.sock    the coordinator: accepts requests for any function of the cluster
//	response/alpha.sock       receives responses to requests of the gateway
//	streams/                  data that is read once, each from a socket of its own
//
// The coordinator tries the sockets of this machine first, in the order of their names, and then other nodes.
//
// A provider creates its sockets itself, for example with module github.com/kith-go/kith/provider.
// Its coordinator_url is the coordinator's socket, such as unix:///run/kith/coordinator/alpha.sock.
// The node handles its tasks, so that all nodes can call them. When the provider stops or is
// killed, the node removes them within half a second. Start its successor after the process has
// ended: calls in progress fail when another process listens at the socket. The name of a provider
// must differ from the names of the nodes on its machine. A function whose name is not a valid
// directory name is available only through the coordinator.
//
// # Protocol
//
// A message is JSON after its length, four bytes in big-endian order. The caller sends a request and gets an
// acknowledgement on the same connection:
//
//	{"id": "1", "task": "CPUInfo", "responsehook": {"Scheme": "unix", "Path": "/run/me.sock"}, "args": {"guest_id": "a"}}
//	{"error": "", "id": "1", "result": null, "stream_url": null}
//
// The gateway then calls the function with args as the body. It sends the reply to the hook, a unix socket or an HTTP
// URL, as a message of the second form, which the caller acknowledges in the same way. A body that is not JSON becomes
// a string. A body that is not UTF-8, or has the content type application/octet-stream, becomes a stream. A provider's
// stream becomes a body of that content type.
//
// examples/socket-client has a client in Python.
//
// With [Options].HTTP (--socket-http), a request can also be the body of a POST, with a hook such as
// {"Scheme": "http", "Host": "10.0.0.9:9000", "Path": "/done"}. If the response has a stream_url, a GET returns the
// data, once.
//
// # Guarantees
//
// A request runs at most once. A function may take [Options].TimeLimit (--socket-timeout), and a provider's task that a
// node calls may take a minute. If the hook does not answer within ten seconds, the response is lost, and logged.
// Give your client a time limit: a provider that is killed sends no response. Messages are limited to 64 MiB.
//
// # Security
//
// Only the node's user and root may call functions, at the sockets and over HTTP. The protocol has no token, so other
// callers need [Options].Open (--socket-open), or an insecure node. The permissions of the sockets then follow the umask,
// and the HTTP entry serves everyone but web pages. It sends responses to any URL that a client names, so let only
// trusted clients reach it. Only Linux identifies the user of an HTTP connection: elsewhere, a node with a cluster
// key needs Open to serve HTTP. Directories that belong to another user are not used.
//
// A provider creates the sockets of its own tasks, so its umask decides who can call them directly.
package unixsocket
