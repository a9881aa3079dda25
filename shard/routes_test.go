package shard

// CachedSets returns the number of sets whose routes the node of s keeps.
func CachedSets(s *Set) int {
	s.manager.mu.Lock()
	defer s.manager.mu.Unlock()

	return len(s.manager.routes)
}

// RoutesAreOutdated reports whether the next call of s drops its cached routes.
func RoutesAreOutdated(s *Set) bool { return len(s.currentRoutes().changed) > 0 }
