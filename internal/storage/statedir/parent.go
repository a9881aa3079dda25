package statedir

import (
	"fmt"
	"os"
	"path/filepath"
)

// Parent returns the directory that contains the state directories of a user's nodes by default.
func Parent(euid int) (string, error) {
	for _, dir := range filepath.SplitList(os.Getenv("STATE_DIRECTORY")) { // a list, if the systemd unit has several
		if dir != "" {
			return dir, nil
		}
	}
	if euid == 0 {
		return "/var/lib/kith", nil
	}
	if dir := os.Getenv("XDG_STATE_HOME"); dir != "" {
		return filepath.Join(dir, "kith"), nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("kith: state directory: %w; set Config.Dir (kith agent --dir) or $STATE_DIRECTORY", err)
	}
	return filepath.Join(home, ".local", "state", "kith"), nil
}
