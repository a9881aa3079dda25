package statedir

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/kith-go/kith/internal/net/secret"
	"github.com/kith-go/kith/internal/storage/disk"
)

// Evidence describes why a node without a peers file seems to belong to a cluster of several nodes,
// "" if it does not. files are the paths where the peers file was searched. name is the node's; with
// "" any state directory counts that was used with one of the files.
func Evidence(fs disk.FS, name string, files []string) string {
	for _, variable := range []string{"PEERS_PATH", "KITH_KEY_FILE"} {
		if os.Getenv(variable) != "" {
			return "$" + variable + " is set"
		}
	}
	for _, file := range files {
		if key := filepath.Join(filepath.Dir(file), "key"); secret.IsKeyFile(key) {
			return "there is a cluster key, " + key
		}
	}
	parent, err := Parent(os.Geteuid())
	if err != nil {
		return ""
	}
	if dir := usedDir(fs, parent, name, files); dir != "" {
		return fmt.Sprintf("there is the state directory %s of a cluster", dir)
	}
	return ""
}

// Former returns the directory below parent that the node with this name, and with this fingerprint of its key, has used, "" if there is
// none or several.
func Former(fs disk.FS, parent, name, key string) string {
	all, err := candidates(fs, parent)
	if err != nil {
		return ""
	}
	all = slices.DeleteFunc(all, func(c candidate) bool { return c.node.Name != name || c.node.Key != key })
	if len(all) != 1 {
		return ""
	}
	return all[0].dir
}

// All returns the state directories below parent.
func All(fs disk.FS, parent string) (dirs []string) {
	all, _ := candidates(fs, parent) // none if they cannot be listed
	for _, c := range all {
		dirs = append(dirs, c.dir)
	}
	return dirs
}

// WithPeersFile returns the directories below parent whose nodes have last run with the peers file
// at this absolute path.
func WithPeersFile(fs disk.FS, parent, path string) (dirs []string) {
	all, _ := candidates(fs, parent) // none if they cannot be listed
	for _, c := range all {
		if c.node.Peers == path {
			dirs = append(dirs, c.dir)
		}
	}
	return dirs
}

// Unnamed returns the directory below parent of a node that may have had another host name: it was
// started without a name and with this fingerprint of its key, and does not run. cluster may be "".
// The result is "" if there is none or several.
func Unnamed(fs disk.FS, parent, cluster, key string) string {
	all, err := candidates(fs, parent)
	if err != nil {
		return ""
	}
	all = slices.DeleteFunc(all, func(c candidate) bool {
		return c.node.Named || c.node.Key != key || !c.node.sameCluster(Node{Cluster: cluster, Key: key})
	})
	if len(all) != 1 {
		return ""
	}

	lock, err := fs.Lock(filepath.Join(all[0].dir, "lock"))
	if err != nil {
		return ""
	}
	lock.Close()
	return all[0].dir
}

// Owner returns the node that has used the directory last.
func Owner(fs disk.FS, dir string) (Node, error) { return read(fs, dir) }

// usedDir returns a directory below parent that was used by a node of that name or with one of the
// peers files, "" if there is none.
func usedDir(fs disk.FS, parent, name string, files []string) string {
	all, err := candidates(fs, parent)
	if err != nil {
		return ""
	}
	for _, c := range all {
		used := func(file string) bool {
			path, err := filepath.Abs(file)
			return err == nil && path == c.node.Peers
		}
		if name != "" && c.node.Name == name || slices.ContainsFunc(files, used) {
			return c.dir
		}
	}
	return ""
}
