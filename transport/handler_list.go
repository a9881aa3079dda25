package transport

import (
	"maps"
	"sync"
)

// handlerList lists the subjects for which a node handles requests, or the changes to that list.
type handlerList struct {
	Revision   uint64         `json:"revision"`
	Priorities map[string]int `json:"priorities"` // by subject

	// Since is 0 in a whole list. Otherwise the list has only the changes after that revision.
	Since   uint64   `json:"since,omitempty"`
	Removed []string `json:"removed,omitempty"`
}

// changedLocked records that the handler of a subject was added or removed. The log has no more
// entries than there are handlers: with more changes than that, sending the whole list is cheaper.
func (s *services) changedLocked(subject string) {
	s.log.push(subject)
	for s.log.len() > len(s.bySubject) {
		s.log.pop()
	}
	s.notifyLocked()
}

func (s *services) notifyLocked() {
	s.revision++
	close(s.changed)
	s.changed = make(chan struct{})
}

// changedSince returns a channel that is closed once the revision differs from known.
func (s *services) changedSince(known uint64) <-chan struct{} {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.revision != known {
		return flushed()
	}
	return s.changed
}

// list returns the changes after a revision. It returns the whole list for revision 0, and for any
// revision that the log does not cover.
func (s *services) list(since uint64) handlerList {
	s.mu.RLock()
	defer s.mu.RUnlock()

	list := handlerList{Revision: s.revision, Priorities: map[string]int{}}
	switch {
	case s.closed:
	case since > s.revision || s.revision-since > uint64(s.log.len()):
		for subject, v := range s.bySubject {
			if v.handler != nil {
				list.Priorities[subject] = v.priority
			}
		}
	default:
		list.Since = since
		for i := s.log.len() - int(s.revision-since); i < s.log.len(); i++ {
			subject := s.log.at(i)
			if v := s.bySubject[subject]; v != nil && v.handler != nil {
				list.Priorities[subject] = v.priority
			} else {
				list.Removed = append(list.Removed, subject)
			}
		}
	}
	return list
}

// applyTo applies the list to the priorities in before, and returns the result. It may modify
// before, or return the list's own map.
func (l handlerList) applyTo(before map[string]int) map[string]int {
	if l.Since == 0 || before == nil {
		return l.Priorities
	}

	for _, subject := range l.Removed {
		delete(before, subject)
	}
	maps.Copy(before, l.Priorities)
	return before
}

// diff returns the changes that applyTo would make.
func (l handlerList) diff(before map[string]int) priorityChanges {
	changes := priorityChanges{}
	if l.Since == 0 {
		for subject := range before {
			if _, remains := l.Priorities[subject]; !remains {
				changes[subject] = priorityChange{removed: true}
			}
		}
	}
	for _, subject := range l.Removed {
		if _, existed := before[subject]; existed {
			changes[subject] = priorityChange{removed: true}
		}
	}

	for subject, priority := range l.Priorities {
		if former, existed := before[subject]; !existed || former != priority {
			changes[subject] = priorityChange{priority: priority}
		}
	}
	return changes
}

// peerHandlers is this node's copy of a peer's list.
type peerHandlers struct {
	mu         sync.RWMutex
	known      bool // the peer has answered
	priorities map[string]int
}

func (p *peerHandlers) update(list handlerList) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.known, p.priorities = true, list.applyTo(p.priorities)
}

func (p *peerHandlers) find(subject string) (priority int, handled, known bool) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	priority, handled = p.priorities[subject]
	return priority, handled, p.known
}
