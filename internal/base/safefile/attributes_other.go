//go:build !linux

package safefile

import (
	"io/fs"
	"os"
)

func keepAttributes(*os.File, string, fs.FileMode) error { return nil }
