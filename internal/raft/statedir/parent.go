package statedir

import (
	"fmt"
	"os"
	"path/filepath"
)

// SystemParent contains the state directories of root's nodes by default.
const SystemParent = "/var/lib/kith"

// XDGParent returns the parent for a user with this $XDG_STATE_HOME.
func XDGParent(state string) string { return filepath.Join(state, "kith") }

// HomeParent returns the parent for a user with this home directory.
func HomeParent(home string) string { return filepath.Join(home, ".local", "state", "kith") }

// Parent returns the directory that contains the state directories of a user's nodes by default.
func Parent(euid int) (string, error) {
	for _, dir := range filepath.SplitList(os.Getenv("STATE_DIRECTORY")) { // a list, if the systemd unit has several
		if dir != "" {
			return dir, nil
		}
	}
	if euid == 0 {
		return SystemParent, nil
	}
	if dir := os.Getenv("XDG_STATE_HOME"); dir != "" {
		return XDGParent(dir), nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("kith: state directory: %w; set Config.Dir (--dir) or $STATE_DIRECTORY", err)
	}
	return HomeParent(home), nil
}
