package secret

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/kith-go/kith/internal/redact"
	"github.com/kith-go/kith/internal/storage/textfile"
)

// CheckPath returns an error if there is no file at path and path may be a secret that was given in
// place of its file. The error does not show path; it wraps the cause, such as [fs.ErrNotExist].
func CheckPath(path string) error {
	_, err := os.Lstat(path)
	missing, ok := errors.AsType[*fs.PathError](err)
	if !ok || redact.SecretPath(path) == path {
		return nil
	}
	return fmt.Errorf("%w (the name is not shown, because it may be the secret itself: give the path of a file)", missing.Err)
}

// line is a line of a file with secrets.
type line struct {
	number int
	text   string
}

// contentLines returns the lines of saved text that are neither blank nor comments, without the
// space around them. Comments may be in any 8-bit encoding.
func contentLines(data []byte) ([]line, error) {
	text, err := textfile.Decode(data)
	if err != nil && !errors.Is(err, textfile.ErrNotUTF8) {
		return nil, err
	}

	var all, content []line
	for number, text := range textfile.Lines(text) {
		all = append(all, line{number, text})
		if !strings.HasPrefix(text, "#") {
			content = append(content, line{number, text})
		}
	}

	// A generated token may begin with "#".
	if len(all) == 1 && !strings.ContainsAny(all[0].text, " \t") {
		return all, nil
	}
	return content, nil
}
