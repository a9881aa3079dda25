package migrate

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/raft/bootstrap"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// oldFormat is the version of the identity, the log and the snapshots of release 0.2.0.
const oldFormat = 1

// identity is the content of identity.json.
type identity struct {
	Directory string  `json:"directory"`
	Name      string  `json:"name"`
	RaftID    uint64  `json:"raft_id"`
	Promise   *record `json:"promise"` // of a node that was stopped during the bootstrap
	Record    *record `json:"record"`  // of a member

	content []byte // of the file
}

// record describes a cluster. Its members and their roles never changed.
type record struct {
	ClusterID string   `json:"cluster_id"`
	Members   []member `json:"members"` // by Raft ID, from 1; the voters come first
}

type member struct {
	RaftID    uint64 `json:"raft_id"`
	Name      string `json:"name"`
	PID       uint32 `json:"pid"`
	Voter     bool   `json:"voter"`
	Directory string `json:"directory"` // "" if the member was absent during the bootstrap
}

func decodeIdentity(content []byte) (*identity, error) {
	var file struct {
		SHA256   string // of Identity without white space
		Identity json.RawMessage
	}
	if err := json.Unmarshal(content, &file); err != nil {
		return nil, err
	}

	var compact bytes.Buffer
	if err := json.Compact(&compact, file.Identity); err != nil {
		return nil, err
	}
	if !strings.EqualFold(file.SHA256, fmt.Sprintf("%x", sha256.Sum256(compact.Bytes()))) {
		return nil, errors.New("wrong checksum")
	}

	id := &identity{content: content}
	if err := json.Unmarshal(file.Identity, id); err != nil {
		return nil, err
	}

	isSelf := func(m member) bool { return m.RaftID == id.RaftID && m.Name == id.Name }
	if id.Record != nil && !slices.ContainsFunc(id.Record.Members, isSelf) {
		return nil, fmt.Errorf("%s is not member %d of its cluster", id.Name, id.RaftID)
	}
	return id, nil
}

// convert returns the identity in the current format.
func (id *identity) convert() (bootstrap.Identity, error) {
	converted := bootstrap.Identity{Directory: id.Directory, Name: id.Name}
	if id.Promise != nil {
		// The other nodes may have completed that cluster's bootstrap. This node has no state, and
		// joins as a new member.
		converted.Seen = id.Promise.ClusterID
	}
	if id.Record == nil {
		return converted, nil
	}

	var voters []bootstrap.Member
	for _, m := range id.Record.Members {
		if m.Voter {
			voters = append(voters, bootstrap.Member{
				RaftID:    m.RaftID,
				Name:      m.Name,
				PID:       m.PID,
				Directory: id.Record.directory(m),
			})
		}
	}

	var err error
	converted.RaftID = id.RaftID
	converted.Record, err = bootstrap.RecordOf(id.Record.ClusterID, voters)
	return converted, err
}

// cluster returns the members and their roles, as of the entry with the given index.
func (r *record) cluster(index uint64) *statepb.Cluster {
	roles := &statepb.Configuration{Index: index}
	c := &statepb.Cluster{
		Id:            r.ClusterID,
		Feature:       1,
		NextMember:    uint64(len(r.Members)) + 1,
		Configuration: roles,
	}

	for _, m := range r.Members {
		c.Members = append(c.Members, &statepb.Member{
			RaftId:    m.RaftID,
			Name:      m.Name,
			Pid:       m.PID,
			Directory: r.directory(m),
		})
		if m.Voter {
			roles.Voters = append(roles.Voters, m.RaftID)
		} else {
			roles.Learners = append(roles.Learners, m.RaftID)
		}
	}
	return c
}

// directory returns the ID of a member's state directory. If the record has no ID, all nodes derive
// the same placeholder ID, which matches no real directory. A node without state is then admitted
// as a new member.
func (r *record) directory(m member) string {
	if m.Directory != "" {
		return m.Directory
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d", r.ClusterID, m.RaftID))
	return fmt.Sprintf("%x", sum[:16])
}
