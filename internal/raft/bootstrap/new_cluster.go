package bootstrap

import "time"

// NewCluster returns the identity of the only member of a new cluster that begins with existing data.
func NewCluster(name string, pid uint32, now time.Time) Identity {
	id := Identity{Directory: newID(), Name: name}
	id = id.withRecord(newRecord(newPlan([]Peer{{PID: pid, Name: name}}, nil), func(string) string { return id.Directory }))
	id.Formed = now.UnixMilli()
	return id
}
