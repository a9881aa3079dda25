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

// usedDir returns a directory below parent that was used by a node of that name or with one of the
// peers files, "" if there is none.
func usedDir(fs disk.FS, parent, name string, files []string) string {
	all, _, err := Scan(fs, parent)
	if err != nil {
		return ""
	}
	for _, c := range all {
		used := func(file string) bool {
			path, err := filepath.Abs(file)
			return err == nil && path == c.Owner.Peers
		}
		if name != "" && c.Owner.Name == name || slices.ContainsFunc(files, used) {
			return c.Path
		}
	}
	return ""
}
