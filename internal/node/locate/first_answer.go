package locate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kith-go/kith/peers"
)

// shortAnswerError is the refusal of a first answer with one peer. It matches peers.ErrShrink.
type shortAnswerError struct {
	path string
	list *peers.Peers // in that file
}

func (e *shortAnswerError) Error() string {
	return fmt.Sprintf("%v: the server lists one peer, and %s lists this new node among %d: correct the server's list; "+
		"for a cluster of one, remove the other peers from that file, or set $PEERS_PATH to a new file and $KITH_KEY_FILE to the key, "+
		"and restart the node", peers.ErrShrink, e.path, len(e.list.Peers))
}

func (e *shortAnswerError) Unwrap() error { return peers.ErrShrink }

// checkFirstAnswer refuses an answer with one peer on a new node that /etc/peers.json lists among
// three or more. That peer would lead alone, perhaps beside the leader of the others. Any other file
// is among [Facts.Copies], with which the Syncer compares the answer itself.
func (f Facts) checkFirstAnswer(answer *peers.Peers) error {
	list := f.Files[f.Last].List
	if len(answer.Peers) != 1 || list == nil || len(list.Peers) < 3 {
		return nil
	}
	if f.found().Path != f.Last || !f.IsListed(list) || f.judge(f.Last, answer) == Foreign {
		return nil
	}

	// A cluster of one may keep its state in memory. Then only its copy shows that it has run.
	hasCopy := slices.ContainsFunc(f.Copies(answer), func(path string) bool { return f.Files[path].List != nil })
	if hasCopy || f.isMemberWith(answer) {
		return nil
	}
	return &shortAnswerError{f.Last, list}
}

// isMemberWith reports whether the node would start with the state of a member after this answer.
func (f Facts) isMemberWith(answer *peers.Peers) bool {
	f.Served = &Served{List: answer}
	d, err := Decide(f)
	return err == nil && f.runIn(cmp.Or(f.Dir, d.Dir.Path)).isMember()
}
