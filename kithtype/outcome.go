package kithtype

import (
	"fmt"
)

// Outcome says whether a call that returned an error took effect.
type Outcome uint8

const (
	// NotDone means that the call changed nothing, and will not take effect later. It is safe to
	// retry.
	NotDone Outcome = iota
	// Unknown means that the call may have taken effect, or may still do so.
	Unknown
	// Done means that the call has taken effect.
	Done
)

// String returns "not done", "unknown" or "done".
func (o Outcome) String() string {
	switch o {
	case NotDone:
		return "not done"
	case Unknown:
		return "unknown"
	case Done:
		return "done"
	}
	return fmt.Sprintf("Outcome(%d)", uint8(o))
}
