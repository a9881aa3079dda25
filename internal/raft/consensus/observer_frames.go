package consensus

// view describes the voters and the leader. Members send it to observers, as JSON.
type view struct {
	Term   uint64 `json:"term"`
	Leader uint64 `json:"leader"` // 0 if the member knows none
	// Configuration is the index of the entry that has led to these voters.
	Configuration uint64      `json:"configuration"`
	Voters        []viewVoter `json:"voters"`
	// Time is the sender's estimate of the agreed time. It is 0 if the sender has none.
	Time uint64 `json:"time,omitempty"`
}

type viewVoter struct {
	ID   uint64 `json:"id"`
	Name string `json:"name"`
	Addr string `json:"addr,omitempty"` // where the sender last reached the voter
}

// readRequest asks for a read index for the round with this number. The answer repeats it with
// Index.
type readRequest struct{ Round, Index uint64 }
