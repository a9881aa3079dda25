package apidir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/raft/statedir"
)

// Files are the files of one server. They are not safe for concurrent use.
type Files struct {
	// Home is the directory for the socket and the token.
	Home string

	stateDir string // "" if Home is a run directory
	runs     []runDir
}

type runDir struct {
	path string
	lock io.Closer
}

// ErrNoDirectory means that a node has no state directory, and cannot create a temporary directory.
var ErrNoDirectory = errors.New("there is no directory for the socket and the token")

// WriteError means that a file cannot be written, for example because the disk is full.
type WriteError struct{ Err error }

// Error returns the text of e.Err.
func (e *WriteError) Error() string { return e.Err.Error() }

// Unwrap returns e.Err.
func (e *WriteError) Unwrap() error { return e.Err }

// Open returns the files of a node. stateDir is its state directory, or "" if it has none. Open can
// fail only if stateDir is "", with ErrNoDirectory. The caller must call Close.
func Open(stateDir string) (*Files, error) {
	f := &Files{Home: stateDir, stateDir: stateDir}
	if stateDir == "" {
		var err error
		if f.Home, err = f.newRunDir(); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNoDirectory, err)
		}
	}

	// Remove the last run's token. While the node was down, another program may have listened at
	// its address and received that token.
	os.Remove(filepath.Join(f.Home, TokenFile))
	return f, nil
}

// ShortDir returns a directory for a socket whose path in Home is too long.
func (f *Files) ShortDir() (string, error) {
	parent, err := makeTempParent()
	if err != nil {
		return "", err
	}
	return f.newRunDirIn(parent)
}

// WriteToken saves a token that the server has made, and returns the path of its file.
func (f *Files) WriteToken(token string) (string, error) {
	path := filepath.Join(f.Home, TokenFile)
	return path, writeLine(path, token)
}

// Publish writes the entry to Home.
func (f *Files) Publish(e Entry) error {
	e.Home = f.Home
	if err := writeEntry(f.Home, e); err != nil {
		return err
	}
	if f.stateDir == "" && !e.SocketOnly {
		return nil // see Entry.Secondary
	}

	text := e.URL
	if e.SocketOnly {
		text += socketOnly
	}
	return writeLine(filepath.Join(f.Home, urlFile), text)
}

// Point makes [Scan] find a state directory that is not in the default place. Call it after Publish.
func (f *Files) Point(e Entry) error {
	if f.stateDir == "" || inDefaultPlace(f.stateDir) {
		return nil
	}

	dir, err := f.newRunDir()
	if err != nil {
		return err
	}
	e.Home = f.Home
	e.addOwner()
	return writeEntry(dir, e)
}

// Close removes the run directories. The files in a state directory stay.
func (f *Files) Close() {
	for _, run := range f.runs {
		run.lock.Close() // first, because Windows does not remove open files
		os.RemoveAll(run.path)
	}
	f.runs = nil
}

func writeEntry(dir string, e Entry) error {
	text, err := json.Marshal(e)
	if err != nil {
		return err
	}
	return writeLine(filepath.Join(dir, entryFile), string(text))
}

// writeLine replaces a file. Its error is a *WriteError.
func writeLine(path, text string) error {
	if err := safefile.Replace(path, []byte(text+"\n"), 0o600); err != nil {
		return &WriteError{err}
	}
	return nil
}

func inDefaultPlace(dir string) bool {
	parent, err := defaultParent()
	return err == nil && slices.Contains([]string{dir, filepath.Dir(dir), filepath.Dir(filepath.Dir(dir))}, parent)
}

func defaultParent() (string, error) {
	parent, err := statedir.Parent(os.Geteuid())
	if err != nil {
		return "", err
	}
	return filepath.Abs(parent)
}

func makeTempParent() (string, error) {
	parent := TempParent(os.TempDir())
	if err := os.Mkdir(parent, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	return parent, CheckPrivate(parent)
}

// newRunDir creates a run directory beside the state directories, else among the temporary files.
func (f *Files) newRunDir() (dir string, err error) {
	parent, err := defaultParent()
	if err == nil {
		err = os.MkdirAll(parent, 0o700)
	}
	if err == nil {
		dir, err = f.newRunDirIn(parent)
	}
	if err == nil {
		return dir, nil
	}

	dir, tempErr := f.ShortDir()
	if tempErr != nil {
		return "", errors.Join(err, tempErr)
	}
	return dir, nil
}

func (f *Files) newRunDirIn(parent string) (string, error) {
	prune(parent)

	dir, err := os.MkdirTemp(parent, runPrefix)
	if err != nil {
		return "", err
	}
	lock, err := disk.System{}.Lock(filepath.Join(dir, lockFile))
	if err != nil {
		os.RemoveAll(dir)
		return "", err
	}

	f.runs = append(f.runs, runDir{dir, lock})
	return dir, nil
}

// prune removes the run directories of nodes that have crashed.
func prune(parent string) {
	names, _ := fs.Glob(os.DirFS(parent), runPrefix+"[0-9]*") // the pattern is valid
	for _, name := range names {
		dir := filepath.Join(parent, name)
		if !isUsedRunDir(dir) {
			continue
		}
		if lock, err := (disk.System{}).Lock(filepath.Join(dir, lockFile)); err == nil {
			lock.Close()
			os.RemoveAll(dir)
		}
	}
}

// isUsedRunDir reports whether dir contains files of this package, and no other files. That
// excludes a new run directory, which its node may be about to lock, and a state directory whose
// name merely looks like a run directory's name.
func isUsedRunDir(dir string) bool {
	files, err := os.ReadDir(dir)
	foreign := func(f fs.DirEntry) bool {
		return !slices.Contains([]string{lockFile, entryFile, urlFile, TokenFile, SocketFile}, f.Name())
	}
	return err == nil && len(files) > 1 && !slices.ContainsFunc(files, foreign)
}
