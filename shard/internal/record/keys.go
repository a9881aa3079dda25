package record

import "time"

// KeyReport is the part of a worker's record with which the workers of Each compare their keys. It
// is zero while no worker's keys all fail, and in release 0.13.0.
type KeyReport struct {
	KeysFail bool        `json:"keys_fail,omitempty"` // no key runs well on the worker, and some fail
	Samples  []KeySample `json:"samples,omitempty"`   // keys that have failed on the worker

	// The results of other workers' samples on this worker.
	Passed   []KeyID `json:"samples_passed,omitempty"`
	Rejected []KeyID `json:"samples_failed,omitempty"`
}

// KeyID is a hash of a key and its value, so a changed key has a new ID.
type KeyID uint64

// KeySample asks the next owner of a key whether the key runs well there.
type KeySample struct {
	ID    KeyID         `json:"id"`
	Proof time.Duration `json:"proof"` // how long a call must last to run well
}
