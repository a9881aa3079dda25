package consensus

import pb "go.etcd.io/raft/v3/raftpb"

// trimCommitted removes the entries up to commit from an append that also has later ones. The result
// is an append that the leader could have sent, so raft checks it like any other.
//
// Raft ignores a whole append that begins below the commit index, and then rejects all that follow.
// Appends overlap when a connection that the leader has abandoned still delivers data. On a slow
// link, sending them all again takes many seconds.
func trimCommitted(app *pb.Message, commit uint64) {
	previous, entries := app.GetIndex(), app.GetEntries()
	if commit <= previous || commit >= previous+uint64(len(entries)) {
		return
	}

	last := entries[commit-previous-1]
	app.Index, app.LogTerm, app.Entries = last.Index, last.Term, entries[commit-previous:]
}
