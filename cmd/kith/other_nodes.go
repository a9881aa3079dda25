package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/node/setup/apidir"
	"github.com/kith-go/kith/internal/raft/statedir"
)

// This file finds the nodes of services and of other users. Commands say how to reach them, but
// never choose such a node: it may belong to another cluster, and its user controls its answers.

// serviceParents returns patterns for the places where services keep their state by default.
func serviceParents() []string {
	return []string{"/var/lib/*", statedir.HomeParent("/var/lib/*"), statedir.HomeParent("/home/*")}
}

// otherParents returns the directories with nodes that commands do not search. It returns none if the
// user has chosen a directory.
func (a *app) otherParents() (found []string) {
	if a.getenv("STATE_DIRECTORY") != "" {
		return nil
	}

	own := a.stateParents()
	for _, pattern := range a.defaults.services {
		parents, _ := filepath.Glob(pattern) // the pattern is valid
		found = append(found, filter(parents, func(parent string) bool {
			return !slices.Contains(own, parent) && len(apidir.NodeDirs(parent)) > 0
		})...)
	}
	return found
}

// withOtherNodes adds to a hint, which may be "", how to reach the nodes of services.
func (a *app) withOtherNodes(hint string) string {
	var settings []string
	for _, parent := range a.otherParents() {
		settings = append(settings, "`STATE_DIRECTORY="+phrase.Word(parent)+"`")
	}
	if len(settings) == 0 {
		return hint
	}

	how := "to reach the node of a service on this machine, run kith with " + strings.Join(settings, " or ")
	return how + either(hint == "", "", "; otherwise: "+hint)
}

// nodeUsers returns the IDs of the users that have nodes on this machine.
func (a *app) nodeUsers() (users []int) {
	for _, parent := range slices.Concat(a.stateParents(), a.otherParents()) {
		users = append(users, ownersOf(apidir.NodeDirs(parent)...)...)
	}
	return users
}

// ownersOf returns the IDs of the users that have opened these directories of nodes. A directory
// itself may be root's.
func ownersOf(dirs ...string) (users []int) {
	for _, dir := range filter(dirs, filepath.IsAbs) {
		if info, err := os.Stat(filepath.Join(dir, "lock")); err == nil {
			uid, _ := safefile.Owner(info)
			users = append(users, uid)
		}
	}
	return users
}
