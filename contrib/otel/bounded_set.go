package kithotel

import "sync"

// maxSubjects is the size of a boundedSet.
const maxSubjects = 256

// boundedSet holds the first maxSubjects subjects that are added to it. The zero value is empty. It
// is safe for concurrent use.
type boundedSet struct {
	mu       sync.Mutex // guards subjects
	subjects map[string]bool
}

// admit adds a subject if there is room, and reports whether the set has it.
func (s *boundedSet) admit(subject string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.subjects == nil {
		s.subjects = make(map[string]bool)
	}
	if len(s.subjects) < maxSubjects {
		s.subjects[subject] = true
	}
	return s.subjects[subject]
}
