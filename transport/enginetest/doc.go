// Package enginetest runs the suite of package transporttest for the ZeroMQ engines, and tests what
// they have in common beyond it: real addresses, keys, limits, clients, and connections that come
// and go.
//
// The tests that need libzmq have the build tag libzmq, which "make test-all" sets.
package enginetest
