package consensus

import (
	"errors"

	"github.com/kith-go/kith/internal/raft/state"
)

// ReadState returns the state in the directory of a replica that does not run. It applies the whole
// log, including the entries that the replica does not know to be committed: a majority may have
// acknowledged them. It uses the fields Cluster, Self, FS, Dir and Log of cfg. The error for
// damaged or lost state is outcome.ErrStateLost. The caller must lock the directory.
//
// It also reads the state of a member that must not take part any more, because an fsync has failed
// or the leader has contradicted it: such a log may lack entries, but those that it has were
// verified.
func ReadState(cfg Config) (m *state.Machine, err error) {
	c := newCore(cfg)
	defer c.cancel(nil)
	stored, err := c.openStore()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, stored.Close()) }()

	for _, e := range stored.Entries(c.applied, stored.LastIndex()) {
		if isConfChange(e) {
			err = c.applyConfChange(e, c.nextConf)
		} else {
			_, err = c.machine.Apply(e.GetIndex(), e.GetTerm(), e.GetData())
		}
		if err != nil {
			break
		}
	}
	return c.machine, err
}
