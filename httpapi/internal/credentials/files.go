// Package credentials reads the tokens and the certificate of an HTTP server, and follows their
// files. Content that cannot be used is reported, and the former content stays valid.
package credentials

import (
	"errors"
	"io/fs"
	"os"
	"runtime"

	"github.com/kith-go/kith/internal/base/filewatch"
)

// IsPipe reports whether there is something other than a regular file at path.
func IsPipe(path string) bool {
	err := filewatch.CheckRegular(path)
	_, missing := errors.AsType[*fs.PathError](err)
	return err != nil && !missing
}

// modeOf returns the permissions of a file, if they say who may read it.
func modeOf(path string) (mode fs.FileMode, ok bool) {
	info, err := os.Stat(path)
	if err != nil || runtime.GOOS == "windows" {
		return 0, false
	}
	return info.Mode().Perm(), true
}
