package locate

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/kith-go/kith/internal/raft/statedir"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/peers"
)

// ErrNoPeers means that the node has no peers list, and is not told to run alone.
var ErrNoPeers = errors.New("kith: no peers list")

// Source is where a node's own list comes from.
type Source int

// The sources.
const (
	FromProgram Source = iota // Config.Peers
	FromFile
	FromServer
	FromMember // the node has no list of its own; it joins, or has joined in an earlier run
	Standalone
)

// Question is what the caller of [Decide] must find out before a decision is complete.
type Question int

// The questions.
const (
	Nothing Question = iota
	// AskServer tells the caller to ask the list server, and to set Facts.Served.
	AskServer
	// AskMember tells the caller to ask a member. A node that joins puts the answer in Facts.Joined.
	// An observer does not, because the answer cannot change its decision.
	AskMember
)

// Choice is a path, and the reason why it was chosen. If Path is empty, Reason says why there is
// none.
type Choice struct{ Path, Reason string }

// Decision says where a node's files are. While Ask is not Nothing, the fields that depend on the
// answer are not set.
type Decision struct {
	Ask    Question
	Source Source

	// MayFormAlone reports that Config.Standalone or $KITH_STANDALONE applies.
	MayFormAlone bool

	// File is the peers file. It identifies the node's state, so it is also set if the list comes from
	// a server. It may then be missing.
	File Choice
	// Copy is the preferred file for the local copy of a server's list.
	Copy Choice
	// Searched are the paths at which the node has looked for a peers file. If a peers file appears
	// at one, the node uses it after a restart.
	Searched []string

	// List is the list from Source. If Source is unusable, Fault says why, and List is the list of the
	// node's last run.
	List  *peers.Peers
	Fault error

	// Key is the cluster key. The file at its Path may not exist.
	Key Key
	// Former is the last run of a node that joins. It is zero if there was none.
	Former Run
	// Restored lists unused state directories that "kith restore" has written for this node's name.
	// Only the default places are searched. The directories may belong to other services. Only
	// [Resolve] sets this field, and only if the node has no last run.
	Restored []Run

	// Cluster is the cluster's label: the configured one, or the label of the cluster that the node has
	// joined.
	Cluster string
	// Self is the node's entry, and Start is the list in which it was found: List, or the list of the
	// last run.
	Start *peers.Peers
	Self  *peers.Peer

	// Dir is the state directory; its Path is "" for a node that keeps its state in memory. DirErr
	// says why the node must not start.
	Dir        Choice
	DirErr     error
	LeftBehind LeftBehind
	// Owner describes the node, so that its next start can recognize Dir.
	Owner statedir.Node

	// Warnings are for the log.
	Warnings []Warning
}

// Warning is a log message and its attributes.
type Warning struct {
	Message string
	Attrs   []any
}

func (d *Decision) warn(message string, attrs ...any) {
	d.Warnings = append(d.Warnings, Warning{message, attrs})
}

// Decide chooses the list, the key, the entry and the state directory, in this order. It does no
// I/O; a node that starts calls it through [Resolve].
//
// An error matches [ErrNoPeers] or [ErrNoMatchingPeer], or says why a file is unusable.
func Decide(f Facts) (Decision, error) {
	d, err := f.chooseList()
	if err != nil || d.Ask == AskServer {
		return d, err
	}
	if d.Fault != nil {
		d.warn("no usable peers list: starting with the list of the last run", "path", d.File.Path, "error", d.Fault)
	}

	d.Cluster, d.MayFormAlone = f.Cluster, f.Standalone
	f.chooseKey(&d)
	switch {
	case f.Observer:
		d.Ask, d.Dir.Reason = AskMember, "an observer keeps its state in memory"
		return d, d.Key.Err
	case d.Source != FromMember:
		return d, f.settle(&d, f.isNamed())
	}

	former := f.formerRun(d.Key.Key)
	if f.Joined == nil && f.Dir == "" && former.isMember() && conflict(former.Cluster, f.Cluster) {
		self := former.Node
		self.Cluster = f.Cluster
		return d, f.unclear(former, self, differences(former, self))
	}

	joined := cmp.Or(f.Joined, f.resumed())
	if joined == nil {
		d.Ask, d.Former = AskMember, former
		return d, f.checkKey(d, former)
	}

	named := f.isNamed()
	if f.Dir == "" && joined.Dir != "" {
		d.Dir.Reason = "the node has joined with it"
	}
	d.List, d.Cluster = joined.List, joined.Cluster
	f.Name, f.Cluster, f.Dir = joined.Name, joined.Cluster, joined.Dir
	return d, f.settle(&d, named)
}

// settle adds the entry and the state directory to a decision that has its list and its key.
func (f Facts) settle(d *Decision, named bool) error {
	if d.Source == Standalone {
		d.Start, d.Self = d.List, d.List.Peers[0].Clone()
	} else if err := f.chooseEntry(d); err != nil {
		return d.WithFault(err)
	}

	d.Owner = f.owner(*d, d.Start)
	d.Owner.Name, d.Owner.Address, d.Owner.Named = d.Self.Name, d.Self.ControlEndpoint(), named
	if f.Advertise != "" && (f.Joins || d.Source == FromMember) {
		d.Owner.Address = advertised(d.Self, f.Advertise).ControlEndpoint()
	}

	if f.chooseDir(d); d.DirErr != nil || d.Source == Standalone {
		return d.WithFault(d.Key.Err)
	}
	return d.WithFault(f.checkKey(*d, f.runIn(cmp.Or(f.Dir, d.Dir.Path))))
}

// owner returns the Owner of a node with this list, without the fields that come from its entry.
func (f Facts) owner(d Decision, list *peers.Peers) statedir.Node {
	n := statedir.Node{Cluster: f.label(list), Key: fingerprint(d.Key.Key), Peers: f.WorkDir.abs(d.File.Path)}
	if d.Source == FromServer {
		n.Server, n.Record.Origin, n.Record.Copy = f.serverID(), f.origin(), f.WorkDir.abs(d.Copy.Path)
	}
	if f.GivenKey == nil && !d.Key.Key.IsZero() {
		n.Record.KeyFile = f.WorkDir.abs(d.Key.Path)
	}
	n.Record.Named, n.Record.Search = f.Named != "", f.searchID()
	n.Record.LabelSet = n.Cluster != label(list)
	return n
}

// Explain returns the paths of the list, the key and the state, and the reason for each.
func (d Decision) Explain() []kithtype.Location {
	list := d.File
	if d.Source == FromServer {
		list = d.Copy
	}
	if d.Key.Key.IsZero() {
		d.Key.Path = ""
	}

	return []kithtype.Location{
		{What: kithtype.LocationPeers, Path: list.Path, Reason: list.Reason},
		{What: kithtype.LocationKey, Path: d.Key.Path, Reason: d.Key.Reason},
		{What: kithtype.LocationState, Path: d.Dir.Path, Reason: d.Dir.Reason},
	}
}

// WithFault returns err, the error of a start. It adds a note to err if the node has had to use the
// list of its last run.
func (d Decision) WithFault(err error) error {
	if err == nil || d.Fault == nil {
		return err
	}
	return fmt.Errorf("%w\nthe node has used the peers list of its last run, because of: %w", err, d.Fault)
}
