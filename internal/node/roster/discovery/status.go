package discovery

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/kith-go/kith/internal/raft/bootstrap"
)

const (
	// warnPause is the time between two warnings.
	warnPause = time.Minute
	// maxWaits bounds the reasons in one message.
	maxWaits = 8
)

// status logs what a node waits for.
type status struct {
	log     *slog.Logger
	expect  int
	warning time.Time // when the next warning is due
	found   []string
	waits   string
}

func newStatus(log *slog.Logger, expect int) *status {
	return &status{log: log, expect: expect, warning: time.Now().Add(bootstrap.WarnAfter)}
}

// update takes the result of a round, and reports whether it differs from the last one.
func (s *status) update(found, waits, remedies []string) (changed bool) {
	if waits = slices.Compact(slices.Sorted(slices.Values(waits))); len(waits) > maxWaits {
		waits = append(waits[:maxWaits], fmt.Sprintf("and %d more", len(waits)-maxWaits))
	}
	text := strings.Join(waits, "; ")

	// Numbers, such as source ports in errors, differ each time.
	changed = !slices.Equal(found, s.found) ||
		!slices.Equal(strings.FieldsFunc(text, unicode.IsDigit), strings.FieldsFunc(s.waits, unicode.IsDigit))
	s.found, s.waits = found, text

	const message = "waiting for the expected nodes"
	attrs := []any{"expect", s.expect, "found", join(found), "reason", text}
	if len(remedies) > 0 {
		attrs = append(attrs, "remedy", strings.Join(remedies, "; "))
	}
	if now := time.Now(); now.After(s.warning) {
		s.warning = now.Add(warnPause)
		s.log.Warn(message, attrs...)
	} else if changed {
		s.log.Info(message, attrs...)
	}
	return changed
}
