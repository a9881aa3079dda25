package snapshot

import (
	"errors"
	"fmt"
)

// ErrVersion: another release wrote the snapshot.
var ErrVersion = errors.New("the snapshot has the format of another release")

// DamageError reports that the content of a file is not what was written.
type DamageError struct {
	File     string
	Offset   int64 // in bytes; of the header, block or trailer that is wrong
	What     string
	received bool // it came from another node
}

// Error returns the place, the problem and the remedy.
func (e *DamageError) Error() string {
	if e.received {
		return fmt.Sprintf("snapshot: the received file %s is damaged at offset %d: %s; it must be sent again", e.File, e.Offset, e.What)
	}
	return fmt.Sprintf("snapshot: %s is damaged at offset %d: %s; if the log does not begin earlier, this node's state is lost: check the disk, "+
		"then remove the node's whole state directory, and it rejoins as a new member", e.File, e.Offset, e.What)
}
