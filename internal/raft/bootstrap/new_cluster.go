package bootstrap

import "time"

// NewCluster returns the identity of the only member of a new cluster that begins with existing data.
// That data has its own feature level, so the record has none.
func NewCluster(name string, pid uint32, now time.Time) Identity {
	id := Identity{Directory: newID(), Name: name}
	id = id.withRecord(newRecord(newPlan([]Peer{{PID: pid, Name: name}}, nil), 0, func(string) string { return id.Directory }))
	id.Formed, id.Provisional = now.UnixMilli(), true
	return id
}

// BeganWithData reports whether the identity comes from [NewCluster]. It is false for those of
// release 0.3.0, which cannot be told from a cluster of one.
func (id Identity) BeganWithData() bool {
	return id.isMember() && len(id.Record.Members) == 1 && id.RaftID == 1 && id.Formed != 0 && !id.Alone
}
