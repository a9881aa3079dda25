package recovery

import (
	"slices"
	"strings"
)

// volumeNames are the entries that file systems and file servers create in an otherwise empty
// volume.
var volumeNames = []string{
	"lost+found",
	".snapshot", "~snapshot", ".snapshots", ".snap", ".zfs", ".ckpt", "#snapshot", "@Recently-Snapshot",
	"#recycle", "@Recycle", "@eaDir", ".trashcan", ".etc", ".rmtab",
	".DS_Store", ".fseventsd", ".Spotlight-V100", ".TemporaryItems", ".Trashes",
	"$RECYCLE.BIN", "System Volume Information",
}

// isOfVolume reports whether a name in a directory belongs to the file system, not to a user. An NFS
// client renames a file to .nfs and a number if it is deleted while it is open.
func isOfVolume(name string) bool {
	number, isNFS := strings.CutPrefix(name, ".nfs")
	return slices.Contains(volumeNames, name) || isNFS && number != "" && strings.Trim(number, "0123456789abcdef") == ""
}
