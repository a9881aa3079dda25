package late

// These are the numbers of hops in common exchanges if all nodes are late. They include a margin,
// because a goroutine that another goroutine wakes can be late too. Other hop counts derive from
// these constants.
const (
	// RoundTrip is a message and its answer on an open connection.
	RoundTrip = 4
	// Handshake opens a connection.
	Handshake = 10
	// Question is a round trip on a new connection.
	Question = Handshake + RoundTrip

	// RaftRound is a round trip between two Raft loops. It saves a hop, because the goroutine that reads
	// a frame also answers it.
	RaftRound = RoundTrip - 1
	// RaftWrite is a write within those loops: two rounds, and an fsync in each.
	RaftWrite = 2 * (RaftRound + 1)
	// Commit is a write or a linearizable read, from the call until its result.
	Commit = RaftWrite + 2
)
