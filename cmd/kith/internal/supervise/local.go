package supervise

import (
	"context"
	"hash/fnv"
	"os"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// LocalGroup keeps the members of a group on one machine apart: no standby runs its stop script while
// a member is active. A process marks itself as active or as cleaning, and then looks for the other
// mark. So of two processes that begin at once, at least one sees the other.
//
// Marks end with their process. They exist only on Linux; without them, no standby runs its script.
// A LocalGroup is not safe for concurrent use.
type LocalGroup struct {
	file             *os.File // nil if there are no marks
	active, cleaning int64    // offsets of the marks in file
}

// OpenLocalGroup returns the local members of a group. The caller must call Close.
func OpenLocalGroup(group string) *LocalGroup {
	hash := fnv.New64a()
	hash.Write([]byte(group))
	offset := int64(hash.Sum64()>>3) * 2

	return &LocalGroup{file: openMarks(), active: offset, cleaning: offset + 1}
}

// Close removes the marks of this process.
func (g *LocalGroup) Close() {
	if g.file != nil {
		g.file.Close()
	}
}

// Enter marks this process as active, until leave is called. It blocks while a standby runs its stop
// script, at most for the time limit of that script, or until ctx ends.
func (g *LocalGroup) Enter(ctx context.Context) (leave func()) {
	leave, _ = g.mark(g.active)

	ctx, cancel := context.WithTimeout(ctx, stopTimeout+endTimeout)
	defer cancel()
	for g.othersMark(g.cleaning) && wakeup.Sleep(ctx, endPoll) {
	}
	return leave
}

// IfIdle calls cleanUp if it is certain that no member is active. It reports false if one is, so that
// a later attempt may succeed.
func (g *LocalGroup) IfIdle(cleanUp func()) (done bool) {
	remove, ok := g.mark(g.cleaning)
	if !ok {
		return true
	}
	defer remove()
	if g.othersMark(g.active) {
		return false
	}

	cleanUp()
	return true
}

// CleanUp runs only the stop script, with these variables, and blocks until it has ended. The script
// may find nothing to stop, so a failure is only noted. Do not call Run afterwards.
func (s *Supervisor) CleanUp(env []string) {
	if code := runStopScript(s.Stop, env, s.Stdout, s.Stderr); code != 0 {
		s.Note("kith: the stop script %q, run as a precaution, ended with code %d", s.Stop, code)
	}
}
