package locate

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// searchRemedy follows an error about a file that was found by searching.
const searchRemedy = "if that file belongs to another program, name the peers file with Config.PeersPath (kith agent --peers) or $PEERS_PATH"

// chooseList decides where the node's own list comes from.
func (f Facts) chooseList() (d Decision, err error) {
	if f.Peers != nil {
		return Decision{Source: FromProgram, List: f.Peers, File: Choice{Reason: "Config.Peers is set"}}, nil
	}

	switch found := f.found(); {
	case f.URL != "" && !f.wantsNoList():
		d, err = f.fromServer()
	case found.Path != "":
		d, err = f.fromFile(found)
	default:
		d, err = f.withoutFile()
		switch last := f.Files[f.Last]; {
		case !errors.Is(err, ErrNoPeers) || f.contradicts(f.Last):
		case last.Err != nil:
			err = f.lastError(err)
		case last.List != nil:
			d, err = f.fromFile(Choice{f.Last, "the node needs a list, and there is no other peers file"})
		}
	}

	if f.URL != "" && f.wantsNoList() {
		d.warn("ignoring $PEERS_SYNC_URL, because Config.Standalone is set and Config.PeersPath names a missing file")
	}
	if d.Searched = f.placesAndLast(); f.Joins || f.contradicts(f.Last) {
		d.Searched = f.Places
	}
	d.Last = f.Last
	return d, err
}

// lastError returns the error of a node that needs a list, and has only an unusable /etc/peers.json.
// missing is its error without that file.
func (f Facts) lastError(missing error) error {
	cause, remedy := f.Files[f.Last].Err, "correct it"
	if errors.Is(cause, fs.ErrPermission) {
		remedy = "run `chmod a+r " + f.Last + "`"
	}
	return fmt.Errorf("kith: %w\nif %s is this node's peers file, %s\n%w", cause, f.Last, remedy, missing)
}

// wantsNoList reports whether a missing peers file was named to keep the node alone, as unit tests
// do. A node that has run with that file and a list has only lost its copy.
func (f Facts) wantsNoList() bool {
	return f.Anonymous && f.PeersPath != "" && f.Found == "" && !f.anyUsed(f.ownRuns(), f.PeersPath)
}

func (f Facts) placesAndLast() []string {
	if f.Last == "" || slices.Contains(f.Places, f.Last) {
		return f.Places
	}
	return append(slices.Clone(f.Places), f.Last)
}

// found returns the result of the search, without a path if there is none.
func (f Facts) found() Choice {
	switch {
	case f.Found != "" && f.PeersPath != "":
		return Choice{f.Found, "Config.PeersPath (--peers) names it"}
	case f.Found != "" && f.Named != "":
		return Choice{f.Found, "$PEERS_PATH names it"}
	case f.Found != "":
		return Choice{f.Found, "it is the first file of the search"}
	}

	last, exists := f.Files[f.Last]
	followed, listed := f.hasFollowedLast(), last.List != nil && f.MayBeListed(last.List) && !f.contradicts(f.Last)

	// A node that can join needs no file, and one that has joined accepts only that of its cluster.
	if !exists || f.Joins || f.Observer || !followed && !listed {
		return Choice{}
	}
	if joined := f.resumed(); joined != nil && Compare(last.List, joined.List) != Mine {
		return Choice{}
	}

	if followed {
		return Choice{f.Last, "the node has used it in its last run"}
	}
	return Choice{f.Last, "it lists this node, and there is no other peers file"}
}

// hasFollowedLast reports whether this node has found /etc/peers.json in its last run, which may have
// had another working directory.
func (f Facts) hasFollowedLast() bool {
	return slices.ContainsFunc(f.ownRuns(), func(r Run) bool {
		return f.used(r, f.Last) && r.Record.Search != "" && (f.Name == r.Name || f.Name == "" && f.isNamed() == r.Named)
	})
}

// fromFile returns the list in a file. A member whose file is not usable takes the last valid
// content, as it would if it had kept running.
func (f Facts) fromFile(found Choice) (Decision, error) {
	d := Decision{Source: FromFile, File: f.followed(found)}
	if d.File != found {
		d.warn("ignoring a peers file that is not usable or belongs to another cluster", "path", found.Path, "using", d.File.Path,
			"remedy", "name this node's own file with $PEERS_PATH")
	}

	path := d.File.Path
	file, exists := f.Files[path]
	switch {
	case !exists:
		file.Err = fmt.Errorf("%s: %w", path, fs.ErrNotExist)
	case file.Err == nil:
		if err := membership.ValidateCluster(cmp.Or(f.label(file.List), "kith")); err != nil {
			file.Err = fmt.Errorf("%s: info.cluster: %w", path, err)
		}
	}

	if file.Err == nil {
		for _, w := range file.List.Warnings() {
			d.warn("questionable entry in the peers file", "path", path, "fault", w.String())
		}
		d.List = file.List
		return d, nil
	}

	if !f.Observer && (!file.Refused || f.keepsKey(path)) {
		if d.List, d.Fault = f.lastList(path), file.Err; d.List != nil {
			return d, nil
		}
	}
	return Decision{}, f.fileError(file)
}

func (f Facts) fileError(file File) error {
	if f.Named == "" && (file.Refused || file.Alien) {
		return fmt.Errorf("kith: %w\n%s", file.Err, searchRemedy)
	}
	return fmt.Errorf("kith: %w", file.Err)
}

// followed returns the file that was found or, if that is another service's, the file that this
// member has recorded.
func (f Facts) followed(first Choice) Choice {
	found := first.Path
	mayHaveFound := func(r Run) bool { return f.used(r, found) && (r.Record.IsZero() || f.searchedAlike(r)) }
	runs := filter(f.ownRuns(), func(r Run) bool {
		return f.searchedAlike(r) && r.isMember() && r.Server == "" && r.Peers != "" && r.Base.Read != nil
	})
	if f.Observer || len(runs) != 1 || slices.ContainsFunc(f.Runs, mayHaveFound) {
		return first
	}

	run, list := runs[0], f.Files[found].List
	i := slices.IndexFunc(f.placesAndLast(), func(path string) bool { return f.used(run, path) })
	if i < 0 || run.FileGone || Compare(list, run.Base.Read) == Mine {
		return first
	}

	beside := f.Keys[keyBeside(found)].Key
	otherKey := f.GivenKey == nil && !beside.IsZero() && run.Key != "" && !hasFingerprint(beside, run.Key)
	if list == nil || otherKey || hasOtherLabel(list, run.Base.Read) || !f.MayBeListed(list) && list.CheckOverlap(run.Base.Read) != nil {
		return Choice{f.placesAndLast()[i], "the node has used it in its last run, and " + found + " is not of its cluster"}
	}
	return first
}

// withoutFile decides for a node that has neither a file nor a server. It is standalone only if
// nothing shows that it belongs to a cluster: replicas that lack their file must not each lead.
func (f Facts) withoutFile() (Decision, error) {
	joins := Decision{Source: FromMember, File: Choice{Reason: "there is none, and the node gets its list from a member"}}
	if f.WritePeers && f.PeersPath != "" {
		joins.File = Choice{f.PeersPath, "Config.PeersPath (--peers) names it, and the node writes its list there"}
	}

	sign := f.sign()
	switch {
	case f.Joins:
		return joins, nil
	case f.Observer:
		return Decision{}, fmt.Errorf("%w: an observer needs the address of a member: "+
			"set Config.Join (kith agent --join), or give it the peers file of the voters", ErrNoPeers)
	case sign == "" || f.Standalone:
		return f.standalone()
	}

	for _, path := range f.followable() {
		if list := f.lastList(path); list != nil && f.anyUsed(f.Runs, path) {
			file := Choice{path, "the node has used it in its last run"}
			return Decision{Source: FromFile, File: file, List: list, Fault: fmt.Errorf("%s: %w", path, fs.ErrNotExist)}, nil
		}
	}
	if f.resumed() != nil {
		return joins, nil
	}
	return Decision{}, fmt.Errorf("%w: %w; this node belongs to a cluster, because %s: provide the file, "+
		"or set Config.Standalone (kith agent --standalone) for a cluster of one", ErrNoPeers, f.Missing, sign)
}

// followable returns the places whose file this node may have followed.
func (f Facts) followable() []string {
	if f.hasFollowedLast() && f.resumed() == nil {
		return f.placesAndLast()
	}
	return f.Places
}

// sign says why a node without a list seems to belong to a cluster, "" if it does not.
func (f Facts) sign() string {
	switch {
	case f.ClusterSign != "":
		return f.ClusterSign
	case f.Named != "":
		return "$PEERS_PATH is set"
	case f.GivenKey != nil:
		return "$KITH_KEY_FILE is set"
	}

	if key, ok := f.firstKey(f.Places); ok {
		return "there is a cluster key, " + key.Path
	}
	if key := f.Keys[keyBeside(f.Last)]; f.lastIsUndecided() && key.IsKey {
		return "there is a cluster key, " + key.Path
	}
	for _, run := range f.Runs {
		if agree(run.Name, f.Name) || slices.ContainsFunc(f.followable(), func(path string) bool { return f.used(run, path) }) {
			return fmt.Sprintf("there is the state directory %s of a cluster", run.Dir)
		}
	}
	return ""
}

// lastIsUndecided reports whether /etc/peers.json exists, and the node cannot tell if it is listed there.
func (f Facts) lastIsUndecided() bool {
	last, exists := f.Files[f.Last]
	return exists && (last.List == nil || f.awaitsAddress()) && !f.contradicts(f.Last)
}

// standalone returns the list of a cluster of one on loopback.
func (f Facts) standalone() (Decision, error) {
	self := &peers.Peer{PID: 1, Name: cmp.Or(f.Name, f.Hostname, "local"), IPAddr: "127.0.0.1", Port: 1}
	list := &peers.Peers{Peers: []*peers.Peer{self}}
	if err := list.Validate(); err != nil { // of the name; the rest is valid
		return Decision{}, fmt.Errorf("kith: Config.Name: %w", err)
	}
	self.Port = 0 // chosen by the system

	d := Decision{Source: Standalone, List: list, File: Choice{Reason: "there is none, so the node is standalone"}}
	d.warn("no peers file: starting standalone, a cluster of one on loopback", "looked_in", f.Shown)
	if last, exists := f.Files[f.Last]; exists {
		d.warn("ignoring a peers file that is not usable or does not list this node", "path", f.Last, "error", last.Err)
	}
	return d, nil
}
