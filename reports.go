package kith

import (
	"log/slog"
	"slices"
	"sync"
)

// Logger returns the logger of this node: Config.Logger, or its default.
func (n *Node) Logger() *slog.Logger { return n.log }

// KeyFingerprint returns a text that identifies the node's cluster key without revealing it, or ""
// if it has no key.
func (n *Node) KeyFingerprint() string {
	if n.endpoint.Key.IsZero() {
		return ""
	}
	return n.endpoint.Key.Fingerprint()
}

// AddProblems adds a source of problems, like Config.Problems, to a node that runs. check returns
// what is wrong with a part of the program, in sentences, for [Status] and `kith doctor`. It must
// not block, and may be called concurrently. remove takes it away again.
func (n *Node) AddProblems(check func() []string) (remove func()) { return n.problems.add(check) }

// AddWarnings adds a source of warnings: check returns what works now and may fail later, in
// sentences, for [Checkup] and `kith doctor`. Warnings do not make the node unhealthy. check may
// read local files, and may be called concurrently. remove takes it away again.
func (n *Node) AddWarnings(check func() []string) (remove func()) { return n.warnings.add(check) }

// reporters is a set of functions that report sentences. The zero value is empty.
type reporters struct {
	mu  sync.Mutex // guards all
	all []*func() []string
}

func (r *reporters) add(check func() []string) (remove func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all, &check)

	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.all = slices.DeleteFunc(r.all, func(other *func() []string) bool { return other == &check })
	}
}

// report calls all functions, and returns each sentence once.
func (r *reporters) report() (sentences []string) {
	r.mu.Lock()
	all := slices.Clone(r.all)
	r.mu.Unlock()

	for _, check := range all {
		for _, sentence := range (*check)() {
			if !slices.Contains(sentences, sentence) {
				sentences = append(sentences, sentence)
			}
		}
	}
	return sentences
}
