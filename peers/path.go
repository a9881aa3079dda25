package peers

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/kith-go/kith/internal/base/redact"
	"github.com/kith-go/kith/internal/base/textfile"
)

const (
	fileName  = "peers.json"
	envPath   = "PEERS_PATH"
	kithDir   = "kith"
	legacyDir = "fluidfs"
)

// Path returns the recommended location to store a peers.json file for external services to use: $PEERS_PATH if it is
// set, otherwise $HOME/.fluidfs/peers.json, and without a home directory /etc/fluidfs/peers.json. It does not look at
// the disk.
func Path() string {
	if path := os.Getenv(envPath); path != "" {
		return path
	}
	if path := userPath(legacyDir); path != "" {
		return path
	}
	return systemPath(legacyDir)
}

// SearchPaths returns the places where [Find] looks for the peers file, most important first:
// $PEERS_PATH alone if it is set, otherwise the places in the package documentation. Places that
// cannot exist, such as the paths below an unset $HOME, are left out. The slice belongs to the
// caller.
func SearchPaths() []string {
	if path := os.Getenv(envPath); path != "" {
		return []string{path}
	}
	return DefaultPaths()
}

// Find returns the first of [SearchPaths] that exists, regardless of its content. If there is none,
// the error names the places and matches [fs.ErrNotExist]. A place that cannot be examined is an
// error too. Find skips such a place only if it is in a home directory that the process may not
// search. Unlike [Load], Find looks nowhere else if $PEERS_PATH names no file.
func Find() (string, error) {
	paths := SearchPaths()
	path, err := firstExisting(paths, os.Stat)
	if errors.Is(err, fs.ErrNotExist) && os.Getenv(envPath) != "" {
		remedy := "create it, or unset $" + envPath
		if textfile.IsQuoted(paths[0]) {
			remedy = textfile.ErrQuoted.Error()
		}
		return "", &noFileError{fmt.Sprintf("peers: $%s names %s, which does not exist: %s", envPath, redact.Value(paths[0]), remedy)}
	}
	return path, err
}

// firstExisting returns the first of the paths that exists.
func firstExisting(paths []string, stat func(string) (fs.FileInfo, error)) (string, error) {
	var missing, closed []string
	for _, path := range paths {
		_, err := stat(path)
		switch {
		case err == nil:
			return path, nil
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
			missing = append(missing, path)
		case errors.Is(err, fs.ErrPermission) && len(paths) > 1 && isUserPath(path):
			// Services often run with the home directory of another user.
			closed = append(closed, err.Error())
		default:
			return "", fmt.Errorf("peers: cannot look for a peers file: %w; give this user access to that directory, "+
				"or name another file with $%s or Config.PeersPath (--peers)", redact.Error(err), envPath)
		}
	}
	text := "peers: no peers file: create one of " + strings.Join(missing, ", ")
	if len(closed) > 0 {
		text += "; no permission to look at: " + strings.Join(closed, ", ")
	}
	return "", &noFileError{text}
}

// noFileError matches [fs.ErrNotExist] without repeating its text.
type noFileError struct{ text string }

func (e *noFileError) Error() string { return e.text }

func (*noFileError) Unwrap() error { return fs.ErrNotExist }

// lookupPaths returns where [Load] looks. Unlike [Find] it does not stop at $PEERS_PATH.
func lookupPaths() []string {
	if path := os.Getenv(envPath); path != "" {
		return slices.Insert(DefaultPaths(), 0, path)
	}
	return DefaultPaths()
}

// DefaultPaths is [SearchPaths] without regard to $PEERS_PATH. The slice belongs to the caller.
func DefaultPaths() []string {
	paths := make([]string, 0, 6)
	if wd, err := os.Getwd(); err == nil {
		paths = append(paths, filepath.Join(wd, fileName))
	}
	for _, dir := range []string{kithDir, legacyDir} {
		if path := userPath(dir); path != "" {
			paths = append(paths, path)
		}
	}
	return append(paths, systemPath(kithDir), systemPath(legacyDir))
}

// userPath returns the place in the user's home directory, empty if there is none.
func userPath(dir string) string {
	home, err := os.UserHomeDir()
	if err != nil {
		return ""
	}
	return filepath.Join(home, "."+dir, fileName)
}

// isUserPath reports whether path is a result of userPath.
func isUserPath(path string) bool {
	dir := filepath.Base(filepath.Dir(path))
	return dir == "."+kithDir || dir == "."+legacyDir
}

func systemPath(dir string) string {
	return filepath.Join(string(filepath.Separator), "etc", dir, fileName)
}
