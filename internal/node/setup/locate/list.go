package locate

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// chooseList decides where the node's own list comes from.
func (f Facts) chooseList() (d Decision, err error) {
	if f.Peers != nil {
		return Decision{Source: FromProgram, List: f.Peers, File: Choice{Reason: "Config.Peers is set"}}, nil
	}

	switch found := f.found(); {
	case f.URL != "" && !f.wantsNoList():
		d, err = f.fromServer()
	case found.Path == "":
		d, err = f.withoutFile()
	case f.runsAloneBeside(found.Path):
		d, err = f.withoutFile()
		d.warn("ignoring a peers file that is not usable or does not list this node", "path", found.Path, "error", f.Files[found.Path].Err)
	default:
		d, err = f.fromFile(found)
	}

	if f.URL != "" && f.wantsNoList() {
		d.warn("ignoring $PEERS_SYNC_URL, because Config.Standalone is set and Config.PeersPath names a missing file")
	}
	if d.Source != Standalone {
		d.Searched = f.placesAndLast()
	}
	return d, err
}

// wantsNoList reports whether the program has named a missing peers file to make the node run alone, as
// unit tests do. If a node has run with that file before, it has only lost its copy of the list.
func (f Facts) wantsNoList() bool {
	return f.anonymous && f.PeersPath != "" && f.Found == "" && !f.anyUsed(f.PeersPath)
}

// runsAloneBeside reports whether a node that may run alone ignores the file that the search has found.
// It ignores the file if the node is not a member, and the file does not list it or is an invalid
// /etc/peers.json.
func (f Facts) runsAloneBeside(path string) bool {
	list := f.Files[path].List
	foreign := list != nil && !f.MayBeListed(list) || list == nil && path == f.Last
	isOwn := func(r Run) bool {
		return r.isMember() && r.Peers != "" && (f.Dir != "" || f.searchedAlike(r) || f.used(r, path) && !conflict(f.Name, r.Name))
	}
	return f.Standalone && f.Named == "" && !f.Joins && foreign && !slices.ContainsFunc(f.Runs, isOwn)
}

// placesAndLast returns the paths at which the node looks for its peers file. A node that can join
// needs no file, and leaves /etc/peers.json to other programs.
func (f Facts) placesAndLast() []string {
	if f.Last == "" || f.Joins || slices.Contains(f.Places, f.Last) {
		return f.Places
	}
	return append(slices.Clone(f.Places), f.Last)
}

// found returns the result of the search, without a path if there is none.
func (f Facts) found() Choice {
	const first = "it is the first file of the search"

	switch {
	case f.Found != "" && f.PeersPath != "":
		return Choice{f.Found, "Config.PeersPath (--peers) names it"}
	case f.Found != "" && f.Named != "":
		return Choice{f.Found, "$PEERS_PATH names it"}
	case f.Found != "":
		return Choice{f.Found, first}
	}

	last, exists := f.Files[f.Last]
	if !exists || f.Joins {
		return Choice{}
	}

	// A node that has joined accepts the file only if that lists it in the same cluster.
	if joined := f.resumed(); joined != nil && (last.List == nil || !f.MayBeListed(last.List) || OtherCluster(last.List, joined.List)) {
		return Choice{}
	}
	return Choice{f.Last, first}
}

// fromFile returns the list in a file. If the file is unusable, a member uses the last valid list, as
// it would if it had kept running.
func (f Facts) fromFile(found Choice) (Decision, error) {
	d, path := Decision{Source: FromFile, File: found}, found.Path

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

	if d.List, d.Fault = f.lastList(path), file.Err; d.List != nil {
		return d, nil
	}
	return Decision{}, f.fileError(path, file)
}

func (f Facts) fileError(path string, file File) error {
	const otherwise = "name the peers file with $PEERS_PATH or Config.PeersPath (--peers)"

	switch {
	case f.Named != "":
	case path == f.Last && errors.Is(file.Err, fs.ErrPermission):
		return fmt.Errorf("kith: %w\nif that is this node's peers file, run `chmod a+r %s`; otherwise %s", file.Err, path, otherwise)
	case path == f.Last || file.Refused || file.Alien:
		return fmt.Errorf("kith: %w\nif %s belongs to another program, %s", file.Err, path, otherwise)
	}
	return fmt.Errorf("kith: %w", file.Err)
}

// withoutFile decides for a node that has neither a file nor a server. The node runs alone only if it
// is configured to: otherwise replicas that lack their file would each become a leader.
func (f Facts) withoutFile() (Decision, error) {
	joins := Decision{Source: FromMember, File: Choice{Reason: "there is none, and the node gets its list from a member"}}
	if f.WritePeers && f.PeersPath != "" {
		joins.File = Choice{f.PeersPath, "Config.PeersPath (--peers) names it, and the node writes its list there"}
	}

	switch {
	case f.Joins:
		return joins, nil
	case f.Observer:
		return Decision{}, fmt.Errorf("%w: an observer needs the address of a member: "+
			"set Config.Join (--join), or give it the peers file of the voters", ErrNoPeers)
	}

	for _, path := range f.placesAndLast() {
		if _, exists := f.Files[path]; exists || !f.anyUsed(path) {
			continue
		}
		if list := f.lastList(path); list != nil {
			file := Choice{path, "the node has used it in its last run"}
			return Decision{Source: FromFile, File: file, List: list, Fault: fmt.Errorf("%s: %w", path, fs.ErrNotExist)}, nil
		}
	}

	// The only entry of a standalone node has ports that the system has chosen for one run.
	switch joined := f.resumed(); {
	case joined != nil && (!f.Standalone || len(joined.List.Peers) > 1):
		return joins, nil
	case !f.Standalone:
		return Decision{}, f.noPeers()
	}

	// A member that has lost the setting for its file must not run alone.
	for _, r := range f.Runs {
		mayBeOwn := f.Dir != "" || !f.anonymous && !conflict(f.Name, r.Name) && !isLoopback(r.Node)
		if mayBeOwn && r.isMember() && r.Peers != "" {
			return Decision{}, fmt.Errorf("%w: %s has the state of the member %s: to continue as that member, set PEERS_PATH=%s or its PEERS_SYNC_URL; "+
				"to run alone, name another directory with Config.Dir (--dir) or $STATE_DIRECTORY", ErrNoPeers, r.Dir, r.Name, phrase.Word(r.Peers))
		}
	}
	return f.standalone()
}

// noPeers returns the error of a node without a list.
func (f Facts) noPeers() error {
	alone := "; to run alone, set KITH_STANDALONE=1"
	if f.NoBootstrap {
		alone = ""
	}

	if f.Named != "" {
		return fmt.Errorf("%w: %w\nwithout that setting, a node reads /etc/peers.json or PEERS_SYNC_URL%s", ErrNoPeers, f.Missing, alone)
	}
	return fmt.Errorf("%w: provide /etc/peers.json or set PEERS_SYNC_URL%s\n%w", ErrNoPeers, alone, f.Missing)
}

// standalone returns the list of a cluster of one on loopback.
func (f Facts) standalone() (Decision, error) {
	self := &peers.Peer{PID: 1, Name: cmp.Or(f.Name, f.Hostname, "local"), IPAddr: "127.0.0.1", Port: 1}
	list := &peers.Peers{Peers: []*peers.Peer{self}}
	if err := list.Validate(); err != nil { // only the name can be invalid
		return Decision{}, fmt.Errorf("kith: Config.Name: %w", err)
	}
	self.Port = 0 // chosen by the system

	return Decision{Source: Standalone, List: list, File: Choice{Reason: "there is none, and the node is standalone"}}, nil
}

// fromServer returns the list of the server, its copy, or the list of the last run.
func (f Facts) fromServer() (Decision, error) {
	d, own := Decision{Source: FromServer}, f.listBeforeAnswer()

	// A new node's key may be beside the refused file, so the node must not start without reading that
	// file.
	if file := f.Files[f.Found]; file.Refused && own == nil && f.GivenKey == nil {
		return Decision{}, f.fileError(f.Found, file)
	}
	if f.Served == nil {
		d.Ask = AskServer
		return d, nil
	}

	if d.List = f.Served.List; d.List == nil {
		if d.List, d.Fault = own, f.Served.Err; d.List == nil {
			return Decision{}, fmt.Errorf("kith: no peers list: the server failed and there is no earlier copy: %w", d.Fault)
		}
	}

	d.File = Choice{cmp.Or(f.Named, f.Default), "the list comes from $PEERS_SYNC_URL"}
	if list := f.Files[f.Found].List; list != nil && !OtherCluster(list, d.List) {
		d.File.Path = f.Found
	}
	if d.Copy = (Choice{cmp.Or(f.Copies()...), "it is the copy of the list of $PEERS_SYNC_URL"}); d.Copy.Path == "" {
		d.Copy.Reason = "the list comes from $PEERS_SYNC_URL, and there is no place for a copy"
	}
	return d, nil
}

// Copies returns the paths for the copy of the server's list. The node uses the first one that it can
// write. A file that the search has found is not among them, because it may be another service's.
func (f Facts) Copies() (paths []string) {
	if f.Named != "" && !f.Files[f.Named].Refused {
		paths = append(paths, f.Named)
	}
	if private := f.privateCopy(); private != "" {
		paths = append(paths, private)
	}
	return paths
}

// StandIns returns the files from which the node reads its list until the server answers. These are its
// copies, unless it has none, or only the file that the search has found has its new address.
func (f Facts) StandIns() []string {
	found := f.found().Path
	list, own := f.Files[found].List, f.listBeforeAnswer()
	if list == nil || f.Named != "" || conflict(f.Cluster, label(list)) || f.isOtherKey(fingerprint(f.fileKey(found).Key)) {
		return f.Copies()
	}

	if own == nil || label(own) == label(list) && f.hasMoved(own, f.Files[found]) {
		return []string{found}
	}
	return f.Copies()
}

// listBeforeAnswer returns a valid copy of the server's list, else the list of the last run, else nil.
func (f Facts) listBeforeAnswer() *peers.Peers {
	for _, path := range f.Copies() {
		if list := f.Files[path].List; list != nil {
			return list
		}
	}
	return f.lastList(cmp.Or(f.Named, f.found().Path, f.Default))
}

// OtherCluster reports whether two valid lists evidently describe different clusters: they have no
// control address in common, and have different labels, or other ports on the same hosts.
func OtherCluster(a, b *peers.Peers) bool {
	if len(a.Peers) == 0 || len(b.Peers) == 0 || share(a, b, (*peers.Peer).ControlEndpoint) {
		return false
	}
	return label(a) != label(b) || share(a, b, (*peers.Peer).Host) && !share(a, b, (*peers.Peer).Control)
}

// share reports whether a peer of a and a peer of b have the same value of a field.
func share[T comparable](a, b *peers.Peers, field func(*peers.Peer) T) bool {
	values := make(map[T]bool)
	for _, p := range a.Peers {
		values[field(p)] = true
	}
	return slices.ContainsFunc(b.Peers, func(p *peers.Peer) bool { return values[field(p)] })
}
