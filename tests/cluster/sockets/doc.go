// Package sockets tests stock ZeroMQ sockets on whole clusters: deploys, slow clients, and the names
// and the list of clients.
package sockets
