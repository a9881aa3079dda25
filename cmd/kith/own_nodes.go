package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/node/setup/apidir"
	"github.com/kith-go/kith/internal/node/setup/locate"
	"github.com/kith-go/kith/internal/raft/statedir"
)

// This file finds the nodes of this user on this machine: agents, and programs that call
// httpapi.Start.

// defaults are where commands look if the environment names nothing.
type defaults struct {
	stateDir string   // has the state directories of root's nodes
	services []string // patterns for such directories of services
	homes    []string // and of other users
	tempDir  string
	addr     string // of an agent of any user
}

func systemDefaults() defaults {
	return defaults{
		stateDir: statedir.SystemParent,
		services: []string{"/var/lib/*", statedir.HomeParent("/var/lib/*")},
		homes:    []string{statedir.HomeParent("/home/*")},
		tempDir:  os.TempDir(),
		addr:     client.DefaultAddr,
	}
}

// ownNode is a node of this user that runs, or has run, on this machine.
type ownNode apidir.Entry

// runs reports whether the node accepts connections.
func (o ownNode) runs() bool { return answers("unix", o.Socket) }

// stops reports whether the node refuses requests because it is stopping. It then serves only its status.
func (o ownNode) stops() bool {
	dial := func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", o.Socket) }
	c := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}, Timeout: 250 * time.Millisecond}
	reply, err := c.Get("http://localhost/")
	if err != nil {
		return false
	}
	reply.Body.Close()
	return reply.StatusCode == http.StatusServiceUnavailable
}

// withoutStopping returns the nodes that are not stopping, or all nodes if there is no such node.
func withoutStopping(nodes []ownNode) []ownNode {
	if len(nodes) > 1 {
		if working := slices.DeleteFunc(slices.Clone(nodes), ownNode.stops); len(working) > 0 {
			return working
		}
	}
	return nodes
}

// String returns its name and its address.
func (o ownNode) String() string {
	return fmt.Sprintf("%s (%s)", cmp.Or(o.Name, "unnamed"), cmp.Or(o.URL, "unix:"+o.Socket))
}

func answers(network, address string) bool {
	conn, err := net.Dial(network, address)
	if err != nil {
		return false
	}
	conn.Close()
	return true
}

// stateParents returns the directories in which commands search for state directories.
func (a *app) stateParents() []string {
	parents := a.ownParents()
	if service := a.serviceParent(parents); service != "" {
		parents = append(parents, service)
	}
	return parents
}

// ownParents returns the directories that may have the state directories of this user's nodes.
func (a *app) ownParents() []string {
	parents := locate.StateParents(a.getenv, a.defaults.stateDir)
	if temp := apidir.TempParent(a.defaults.tempDir); a.defaults.tempDir != "" && apidir.CheckPrivate(temp) == nil {
		parents = append(parents, temp)
	}
	return parents
}

// localFiles returns the files that a node would use here. peersPath is its peers file, "" to search.
func (a *app) localFiles(peersPath string) locate.Local {
	dirs := a.stateParents()
	for _, node := range a.ownNodes() {
		dirs = append(dirs, node.Home)
	}
	return locate.FindLocal(peersPath, dirs)
}

// ownNodes returns the nodes that have an API, sorted by name. The search stops at the first
// directory that contains a primary node.
func (a *app) ownNodes() (all []ownNode) {
	for _, parent := range a.stateParents() {
		for _, e := range apidir.Scan(parent) {
			all = append(all, ownNode(e))
		}
		if len(filter(all, isPrimary)) > 0 {
			break
		}
	}

	slices.SortStableFunc(all, func(x, y ownNode) int { return cmp.Compare(x.Name, y.Name) })
	return slices.CompactFunc(all, func(x, y ownNode) bool { return cmp.Or(x.Socket, x.Home) == cmp.Or(y.Socket, y.Home) })
}

func isPrimary(o ownNode) bool { return !o.Secondary }

func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(one T) bool { return !keep(one) })
}

// chooseNode returns the node that a command asks if the user names none. Nodes in the default
// directories come first, then an agent of any user at the default address, then secondary nodes.
// ok is false if the command should use the default address.
func chooseNode(all []ownNode, defaultAddr string) (chosen ownNode, ok bool, err error) {
	primary := filter(all, isPrimary)
	if running := filter(primary, ownNode.runs); len(running) > 0 {
		return chooseAmong(withoutStopping(running), defaultAddr)
	}

	// Ignore crashed nodes that had no state directory, because they restart under a new entry.
	primary = filter(primary, func(o ownNode) bool { return !apidir.Entry(o).Transient() || o.occupies(defaultAddr) })

	// While a node with a token is down, any user can answer at the default address.
	socketOnly := slices.ContainsFunc(primary, func(o ownNode) bool { return o.SocketOnly })
	running := filter(all, func(o ownNode) bool { return o.Secondary && o.runs() })
	hasDefault := slices.ContainsFunc(running, func(o ownNode) bool {
		return o.occupies(defaultAddr) && (o.SocketOnly || strings.HasPrefix(o.URL, "https:")) // plain requests would fail
	})
	if !socketOnly && !hasDefault && (len(all) == 0 || answers("tcp", defaultAddr)) {
		return chosen, false, nil
	}
	if len(running) > 0 {
		return chooseAmong(withoutStopping(running), defaultAddr)
	}

	chosen, ok, err = chooseAmong(primary, defaultAddr) // one may start soon
	if err != nil && !socketOnly {
		return chosen, false, nil
	}
	return chosen, ok, err
}

// listensAt reports whether address, a URL or host:port, is the address of the node's API.
func (o ownNode) listensAt(address string) bool {
	address = strings.TrimRight(strings.TrimSpace(address), "/")
	return o.URL != "" && (o.URL == address || o.URL == "http://"+address)
}

// occupies reports whether connections to addr, a host:port of this machine, reach the node.
func (o ownNode) occupies(addr string) bool {
	_, own, _ := strings.Cut(o.URL, "://")
	_, port, _ := net.SplitHostPort(addr)
	return slices.Contains([]string{addr, "0.0.0.0:" + port, "[::]:" + port}, own)
}

// errSeveralNodes means that the user must say which node a command asks.
var errSeveralNodes = errors.New("this user has several nodes on this machine")

// chooseAmong returns the node at the default address, or else the first node if all nodes belong
// to the same cluster.
func chooseAmong(nodes []ownNode, defaultAddr string) (chosen ownNode, ok bool, err error) {
	if len(nodes) == 0 {
		return chosen, false, nil
	}
	if i := slices.IndexFunc(nodes, func(o ownNode) bool { return o.occupies(defaultAddr) }); i >= 0 {
		return nodes[i], true, nil
	}

	foreign := func(o ownNode) bool { return !apidir.Entry(o).SameCluster(apidir.Entry(nodes[0])) }
	if slices.ContainsFunc(nodes[1:], foreign) {
		return chosen, false, usageError(fmt.Errorf("%w: choose one with --node, $KITH_NODE or --api: %s", errSeveralNodes, listNodes(nodes)))
	}
	return nodes[0], true, nil
}

// nodeNamed returns the node with a name, or with CLUSTER/NAME. A running node is preferred.
func (a *app) nodeNamed(all []ownNode, name string) (ownNode, error) {
	found := filter(all, func(o ownNode) bool { return name == o.Name || name == o.Cluster+"/"+o.Name })
	if running := filter(found, ownNode.runs); len(running) > 0 {
		found = running
	}

	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		return ownNode{}, &exitError{exitUnreachable, a.unknownNode(all, name)}
	}
	return ownNode{}, usageError(fmt.Errorf("several nodes on this machine are named %s: choose one with --node CLUSTER/NAME or --api: %s", name, listNodes(found)))
}

func (a *app) unknownNode(all []ownNode, name string) error {
	if hint := a.withoutAPI(name); hint != "" {
		return errors.New(hint)
	}

	hint := cmp.Or(a.unreadable(), "for a node on another machine, use --api")
	if len(all) > 0 {
		hint = "it has " + listNodes(all) + "; " + hint
	}
	return fmt.Errorf("this user has no node named %s on this machine: %s", name, a.withOtherNodes(hint))
}

func listNodes(nodes []ownNode) string {
	texts := make([]string, len(nodes))
	for i, o := range nodes {
		texts[i] = o.String()
	}
	return strings.Join(texts, ", ")
}

// runningNodes returns the nodes that run in the default directories, with or without an API.
func (a *app) runningNodes() (all []apidir.Running) {
	for _, parent := range a.stateParents() {
		all = append(all, apidir.ScanRunning(parent)...)
	}
	return all
}

// withoutAPI names the nodes that run without an API, "" if there are none.
// With a name, it considers only that node.
func (a *app) withoutAPI(name string) string {
	own := a.ownNodes()

	var found []string
	for _, r := range a.runningNodes() {
		served := slices.ContainsFunc(own, func(o ownNode) bool { return o.Home == r.Dir && o.runs() })
		if !served && (name == "" || name == r.Name) {
			found = append(found, fmt.Sprintf("%s (process %d)", r.Name, r.Process))
		}
	}
	if len(found) == 0 {
		return ""
	}

	slices.Sort(found)
	found = slices.Compact(found)
	return fmt.Sprintf("%s %s on this machine without an API: read its log, because it may still wait for its cluster; "+
		"a program that uses neither package replica nor package httpapi has no API",
		phrase.List(found), either(len(found) == 1, "runs", "run"))
}

// unreadable says which default directory this user may not read, "" if there is none.
func (a *app) unreadable() string {
	for _, parent := range a.stateParents() {
		if _, err := os.ReadDir(parent); errors.Is(err, fs.ErrPermission) {
			return fmt.Sprintf("no permission to read %s, which may have the socket of a node: run kith as the user of that node, or as root", parent)
		}
	}
	return ""
}
