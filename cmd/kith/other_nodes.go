package main

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/node/setup/apidir"
	"github.com/kith-go/kith/internal/raft/statedir"
)

// This file finds the nodes of services and of other users. Such a node may belong to any cluster, and
// its user controls its answers. So commands choose it only if root has installed it, and no other
// node can be meant. Otherwise they say how to reach it.

// serviceParent returns the directory of the only service whose node runs on this machine. It returns
// "" if the user has said where to look, or has nodes in the directories own. Those count even while
// they are down, so that their restart sends no command to another cluster. So do other services,
// except for a diagnosis. For the same reason, a command never changes its choice.
func (a *app) serviceParent(own []string) string {
	told := cmp.Or(a.getenv("STATE_DIRECTORY"), a.api, a.getenv("KITH_API"), a.tokenFile, a.getenv("KITH_TOKEN_FILE")) != ""
	hasNodes := func(parent string) bool { return len(apidir.NodeDirs(parent)) > 0 }
	if a.service != "" || told || slices.ContainsFunc(own, hasNodes) {
		return a.service
	}

	var parent string
	var only ownNode
	var down []ownNode
	for _, dir := range filter(globAll(a.defaults.services), hasServiceNode) {
		for _, e := range apidir.Scan(dir) {
			switch node := ownNode(e); {
			case !node.runs():
				down = append(down, node)
			case parent != "" && !sameFile(node.Socket, only.Socket): // with DynamicUser, a node has two paths
				return ""
			case !belongsTo(only, parent):
				parent, only = dir, node
			}
		}
	}

	isOther := func(node ownNode) bool { return !node.Secondary && !sameNode(node, only) }
	if !a.diagnoses && slices.ContainsFunc(down, isOther) {
		return ""
	}
	if belongsTo(only, parent) && (only.occupies(a.defaults.addr) || !answers("tcp", a.defaults.addr)) {
		a.service = parent
	}
	return a.service
}

// hasServiceNode reports whether root or the owner of parent has run a node there. Commands read no
// file of other directories: it might be a pipe.
func hasServiceNode(parent string) bool {
	dir, err := os.Stat(parent)
	return err == nil && slices.ContainsFunc(apidir.NodeDirs(parent), func(home string) bool {
		lock, err := os.Lstat(filepath.Join(home, "lock"))
		if err != nil {
			return false
		}
		owner, _ := safefile.Owner(dir)
		user, _ := safefile.Owner(lock)
		return user == owner || user == 0
	})
}

// sameNode reports whether two state directories are of one node, as when a restore has set the former
// state aside. Two nodes of a machine cannot have the same control address.
func sameNode(x, y ownNode) bool {
	first, firstErr := statedir.Owner(disk.System{}, x.Home)
	second, secondErr := statedir.Owner(disk.System{}, y.Home)
	return firstErr == nil && secondErr == nil && first.Name == second.Name && first.Address == second.Address
}

// belongsTo reports whether a node has its socket in a state directory in parent, and runs as the owner
// of parent. Any user may have put other nodes there, if a directory is writable for all.
func belongsTo(node ownNode, parent string) bool {
	dir, dirErr := os.Stat(parent)
	socket, socketErr := os.Lstat(node.Socket)
	if dirErr != nil || socketErr != nil || node.Secondary || filepath.Dir(node.Socket) != node.Home {
		return false
	}

	owner, _ := safefile.Owner(dir)
	user, _ := safefile.Owner(socket)
	return socket.Mode().Type() == fs.ModeSocket && user == owner
}

func globAll(patterns []string) (all []string) {
	for _, pattern := range patterns {
		paths, _ := filepath.Glob(pattern) // the pattern is valid
		all = append(all, paths...)
	}
	return all
}

// otherParents returns the directories with nodes that commands do not search. It returns none if the
// user has chosen a directory.
func (a *app) otherParents() []string {
	if a.getenv("STATE_DIRECTORY") != "" {
		return nil
	}

	own := a.stateParents()
	return filter(globAll(slices.Concat(a.defaults.services, a.defaults.homes)), func(parent string) bool {
		return !slices.Contains(own, parent) && len(apidir.NodeDirs(parent)) > 0
	})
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
