// Package secret reads the files that hold secrets: the cluster key, tokens and API keys.
package secret

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/kith-go/kith/internal/base/redact"
	"github.com/kith-go/kith/internal/base/textfile"
)

// CheckPath returns an error if there is no file at path and path may be a secret that was given in
// place of its file. The error does not show path; it wraps the cause, such as [fs.ErrNotExist].
func CheckPath(path string) error {
	_, err := os.Lstat(path)
	missing, ok := errors.AsType[*fs.PathError](err)
	if ok && textfile.IsQuoted(path) {
		return fmt.Errorf("%w; %w", missing.Err, textfile.ErrQuoted)
	}
	if !ok || redact.SecretPath(path) == path {
		return nil
	}
	return fmt.Errorf("%w (the name is not shown, because it may be the secret itself: give the path of a file)", missing.Err)
}
