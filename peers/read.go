package peers

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/kith-go/kith/internal/redact"
	"github.com/kith-go/kith/internal/storage/textfile"
)

// MaxFileSize is the largest peers file that is read, and the largest list that is accepted from a server, in bytes:
// 16 MiB, room for some 50,000 peers. No list may have more than 100,000.
const MaxFileSize = 16 << 20

// ErrTooLarge is matched by the error for a file or an answer of more than [MaxFileSize] bytes.
var ErrTooLarge = errors.New("larger than 16 MiB, the limit for a list of peers")

func readFile(path string) ([]byte, error) {
	file, err := textfile.Open(path)
	if err != nil {
		if failed, ok := errors.AsType[*fs.PathError](err); ok {
			failed.Path = redact.Text(path) // it may be a key or a URL
		}
		return nil, err // not wrapped: os.IsNotExist does not look inside others
	}
	defer file.Close()

	data, err := readLimited(file)
	if errors.Is(err, ErrTooLarge) {
		err = fmt.Errorf("peers: %s is %w: is it the right file?", path, err)
	}
	return data, err
}

func readLimited(r io.Reader) ([]byte, error) {
	data, err := textfile.ReadRaw(r, MaxFileSize)
	if errors.Is(err, textfile.ErrTooLarge) {
		return nil, ErrTooLarge
	}
	return data, err
}
