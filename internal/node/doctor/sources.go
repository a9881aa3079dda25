package doctor

import (
	"slices"
	"sync"
)

// Sources is a set of functions that report sentences. The zero value is empty. It is safe for
// concurrent use.
type Sources struct {
	mu  sync.Mutex // guards all
	all []*func() []string
}

// Add adds check to the set, until remove is called.
func (s *Sources) Add(check func() []string) (remove func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, &check)

	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.all = slices.DeleteFunc(s.all, func(other *func() []string) bool { return other == &check })
	}
}

// Report calls all functions, and returns each sentence once.
func (s *Sources) Report() (sentences []string) {
	s.mu.Lock()
	all := slices.Clone(s.all)
	s.mu.Unlock()

	for _, check := range all {
		for _, sentence := range (*check)() {
			if !slices.Contains(sentences, sentence) {
				sentences = append(sentences, sentence)
			}
		}
	}
	return sentences
}
