package main

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"io"
	"maps"
	"sync"

	"github.com/kith-go/kith/bench/harness"
)

// mapStore is the least that a program adds to a Raft library: a map, without order, revisions or
// history. It is safe for concurrent use.
type mapStore struct {
	mu     sync.Mutex // guards values
	values map[string][]byte
}

func newMapStore() *mapStore { return &mapStore{values: make(map[string][]byte)} }

// encodePut returns the command for a put.
func encodePut(key string, value []byte) []byte {
	command := make([]byte, 0, len(key)+1+len(value))
	return append(append(append(command, key...), 0), value...)
}

// apply applies a command. It does not keep it.
func (s *mapStore) apply(command []byte) {
	key, value, _ := bytes.Cut(command, []byte{0})

	s.mu.Lock()
	defer s.mu.Unlock()
	s.values[string(key)] = bytes.Clone(value)
}

func (s *mapStore) get(key string) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.values[key]
}

func (s *mapStore) clone() *mapStore {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &mapStore{values: maps.Clone(s.values)}
}

func (s *mapStore) save(w io.Writer) error { return gob.NewEncoder(w).Encode(s.clone().values) }

func (s *mapStore) load(r io.Reader) error {
	values := make(map[string][]byte)
	if err := gob.NewDecoder(r).Decode(&values); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.values = values
	return nil
}

// putsOnly has the methods of a client and its conn that the libraries lack.
type putsOnly struct{ harness.NoProber }

func (putsOnly) read(context.Context, string) error      { return errors.ErrUnsupported }
func (putsOnly) readLocal(context.Context, string) error { return errors.ErrUnsupported }
