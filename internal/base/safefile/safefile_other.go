//go:build !unix

package safefile

import (
	"io/fs"
	"os"
)

// These systems have no owners that could be compared.

func trusted(fs.FileInfo) bool { return true }

// Owner returns the IDs of the user and the group of a file, or -1 if the system has none.
func Owner(fs.FileInfo) (uid, gid int) { return -1, -1 }

// OwnedByRoot reports whether a file belongs to root.
func OwnedByRoot(fs.FileInfo) bool { return false }

// OwnedByGroup reports whether a file belongs to a group of this process.
func OwnedByGroup(fs.FileInfo) bool { return false }

func describeOwner(fs.FileInfo) string { return "unknown" }

func keepOwner(*os.File, fs.FileInfo, fs.FileMode) error { return nil }
