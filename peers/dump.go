package peers

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/kith-go/kith/internal/base/safefile"
)

// Dump writes the list to a JSON file. An empty path means the file that the list was loaded from.
// Dump does not validate the list.
//
// The file is replaced atomically and durably, and keeps its permissions; a new file gets 0644 and
// missing directories get 0755, minus the umask. A symbolic link stays, and the file that it names is
// replaced; a link that another user has made is refused. A single file that is mounted into a
// container cannot be replaced: it is overwritten in place, and readers may see a part of it.
func (p *Peers) Dump(path string) error {
	if path == "" {
		path = p.Source()
	}
	if path == "" {
		return errors.New("no path specified to dump peers.json to")
	}
	if p == nil {
		p = new(Peers)
	}
	data, err := p.encodeFile()
	if err != nil {
		return err
	}
	if err := writeFile(path, data); err != nil {
		return fmt.Errorf("peers: cannot write the peers file: %w", err)
	}
	return nil
}

func writeFile(path string, data []byte) error {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
	case err != nil:
		return err
	case info.IsDir():
		return fmt.Errorf("%s is a directory: give the path of a file such as %s", path, filepath.Join(path, fileName))
	case !info.Mode().IsRegular(): // such as /dev/stdout
		return os.WriteFile(path, data, 0)
	}
	err = safefile.Replace(path, data, 0)
	if errors.Is(err, syscall.EBUSY) {
		return overwrite(path, data)
	}
	return err
}

// overwrite replaces the content of a file in place. It truncates the file last, so that a
// full disk does not lose the old content.
func overwrite(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil {
		err = errors.Join(f.Truncate(int64(len(data))), f.Sync())
	}
	return errors.Join(err, f.Close())
}
