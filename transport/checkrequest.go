package transport

import (
	"errors"
	"fmt"
)

// CheckRequest returns an error unless rawHead is the head of a request that a [Messenger] answers.
// Engines use it for clients that wait for an answer to each message, and would hang without one.
func CheckRequest(rawHead []byte) error {
	h, err := parseHead(rawHead)
	switch {
	case err != nil:
		return err
	case h.kind != kindRequest:
		return fmt.Errorf("kith: kind %d is not a request", h.kind)
	case h.id == 0:
		return errors.New("kith: a request with id 0 has no reply")
	}
	return nil
}
