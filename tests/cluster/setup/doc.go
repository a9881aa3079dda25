// Package setup tests how a node is configured and started: the peers file and its server, changes
// of the list, the state directory, the cluster key, and other clusters on the same host or
// network.
package setup
