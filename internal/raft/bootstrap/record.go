package bootstrap

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Record describes a cluster as it was formed. It never changes.
type Record struct {
	// ClusterID is 32 random hexadecimal digits.
	ClusterID string `json:"cluster_id"`
	// Members are the first voters, by Raft ID: 1, 2 and so on. Those that join later are in the replicated state only.
	Members []Member `json:"members"`
	// Feature is the feature level with which the cluster begins; 0 means 1. The hash covers it, so
	// all members begin with the same level (S9).
	Feature uint64 `json:"feature,omitempty"`
	// Hash is the SHA-256 of the other fields, in hexadecimal digits. It identifies the record.
	Hash string `json:"hash"`
}

// Member is a voter that was present when its cluster was formed.
type Member struct {
	RaftID    uint64 `json:"raft_id"`
	Name      string `json:"name"`
	PID       uint32 `json:"pid"`
	Directory string `json:"directory"` // ID of its state directory
}

// String returns the name.
func (m Member) String() string { return m.Name }

// newID returns 16 random bytes in hexadecimal digits.
func newID() string {
	var id [16]byte
	rand.Read(id[:]) // never fails
	return hex.EncodeToString(id[:])
}

func validID(id string) bool {
	return len(id) == 32 && strings.Trim(id, "0123456789abcdef") == ""
}

// newRecord creates a cluster as p describes it. directory returns the directory ID of a required
// voter.
func newRecord(p plan, feature uint64, directory func(name string) string) *Record {
	r := &Record{ClusterID: newID(), Feature: feature}
	for i, v := range p.required() {
		r.Members = append(r.Members, Member{RaftID: uint64(i + 1), Name: v.Name, PID: v.PID, Directory: directory(v.Name)})
	}
	r.Hash = r.hash()
	return r
}

// RecordOf returns the record of an existing cluster with these first voters, or why they are invalid.
func RecordOf(clusterID string, voters []Member) (*Record, error) {
	r := &Record{ClusterID: clusterID, Members: voters}
	r.Hash = r.hash()
	return r, r.check()
}

func (r *Record) hash() string {
	b, _ := json.Marshal(Record{ClusterID: r.ClusterID, Members: r.Members, Feature: r.Feature}) // cannot fail: strings and numbers
	return fmt.Sprintf("%x", sha256.Sum256(b))
}

// Same reports whether r and o are the same record. It returns false if either is nil.
func (r *Record) Same(o *Record) bool { return r != nil && o != nil && r.Hash == o.Hash }

// Member returns the member with this name.
func (r *Record) Member(name string) (Member, bool) {
	i := slices.IndexFunc(r.Members, func(m Member) bool { return m.Name == name })
	if i < 0 {
		return Member{}, false
	}
	return r.Members[i], true
}

var errRecord = errors.New("invalid bootstrap record")

// check returns what is wrong with a record that was read or received. Nil is valid.
func (r *Record) check() error {
	switch {
	case r == nil:
		return nil
	case !validID(r.ClusterID):
		return fmt.Errorf("%w: the cluster ID does not have 32 hexadecimal digits", errRecord)
	case r.Hash != r.hash():
		return fmt.Errorf("%w: wrong hash", errRecord)
	case len(r.Members) == 0:
		return fmt.Errorf("%w: no members", errRecord)
	}
	known := make(map[string]bool, 2*len(r.Members)) // names and directories
	for i, m := range r.Members {
		if m.RaftID != uint64(i+1) || m.Name == "" || known[m.Name] || !validID(m.Directory) || known[m.Directory] {
			return fmt.Errorf("%w: member %d", errRecord, i+1)
		}
		known[m.Name], known[m.Directory] = true, true
	}
	return nil
}
