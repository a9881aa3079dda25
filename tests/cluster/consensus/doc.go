// Package consensus tests Raft in a whole cluster: elections, reads, the choice of voters, zones,
// snapshots, slow links, failing disks, and nodes that return with damaged or empty state.
package consensus
