package main

import (
	"bytes"
	"io"
	"time"
)

// outputTimeout is how long an exiting agent waits for a write to standard output or error.
const outputTimeout = time.Second

// awaitBriefly returns the result of a write, or nil if that takes longer than outputTimeout. The
// write is then left behind, so this is for a process that is about to end.
func awaitBriefly(written <-chan error) error {
	select {
	case err := <-written:
		return err
	case <-time.After(outputTimeout):
		return nil
	}
}

// impatientWriter abandons a write that blocks, as on a pipe that is not read.
type impatientWriter struct{ w io.Writer }

// Write implements [io.Writer].
func (w impatientWriter) Write(p []byte) (int, error) {
	own, written := bytes.Clone(p), make(chan error, 1)
	go func() {
		_, err := w.w.Write(own)
		written <- err
	}()

	if err := awaitBriefly(written); err != nil {
		return 0, err
	}
	return len(p), nil
}
