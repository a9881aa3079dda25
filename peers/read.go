package peers

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/kith-go/kith/internal/base/redact"
	"github.com/kith-go/kith/internal/base/textfile"
)

// MaxFileSize, 4 MiB, is the size limit of a list in bytes: as it is read from a file or a server, and
// as [Peers.Dump] writes it. A cluster can store every list of that size.
const MaxFileSize = 4 << 20

// ErrTooLarge is matched by the error for a file or an answer of more than [MaxFileSize] bytes.
var ErrTooLarge = errors.New("larger than 4 MiB, the limit for a list of peers")

func readFile(path string) ([]byte, error) {
	file, err := textfile.Open(path)
	if err != nil {
		if failed, ok := errors.AsType[*fs.PathError](err); ok {
			failed.Path = redact.Text(path) // a user may have passed a key or a URL as the path
		}
		return nil, err // not wrapped: os.IsNotExist does not unwrap errors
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
