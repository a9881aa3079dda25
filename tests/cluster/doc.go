// Package cluster groups the tests of whole clusters: nodes that start, fail and recover, mostly in
// virtual time on a simulated network and simulated disks (package kithtest), some on real sockets.
//
// Each subject has a package, so that they run side by side and are cached separately:
//
//   - setup: configuration, the peers file and its server, the state directory, the cluster key
//   - discovery: joining, DNS, addresses that change, membership
//   - consensus: elections, voters, snapshots, failing disks
//   - api: keys, locks, sessions, crash detection, messages, clients
//   - sockets: ZeroMQ clients in deploys, slow ones, and their names
//   - observers: observers and large fleets
//   - operations: stops, backups, doctor, the timeline, busy programs
//
// Helpers that several of them need are in tests/sim.
package cluster
