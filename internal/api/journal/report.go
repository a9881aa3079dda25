package journal

import (
	"fmt"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/raft/state"
)

const (
	// reportPrefix is outside the prefixes of sets, which hold only journals.
	reportPrefix = "kith/journal-reports/"
	// reportTime is how long the writer tries to store a report.
	reportTime = 5 * time.Second
	// maxReport limits the text of a report, in bytes. It equals the lowest possible value_bytes.
	maxReport = 1024

	// Encoding is reported when it has taken busyShare of a processor for busyWindow. The report lasts
	// for busyTTL.
	busyShare, busyWindow, busyTTL = 0.25, 10 * time.Second, time.Minute
)

// ReportKind says what a Report is about. The texts are parts of keys.
type ReportKind string

// The kinds of reports.
const (
	BusyEncoding ReportKind = "encoding"
	FormerCopy   ReportKind = "copy" // has no text, and no key of its own
)

// Report is something about the journals of a set that an operator should know. The cluster keeps
// the latest one of each set and kind.
type Report struct {
	Set  string
	Kind ReportKind
	Text string
}

// ReportPrefix returns the prefix of the keys of a set's reports.
func ReportPrefix(set string) string { return reportPrefix + url.PathEscape(set) + "/" }

// Key returns the key that holds the report.
func (r Report) Key() string { return ReportPrefix(r.Set) + string(r.Kind) }

// op returns the operation that stores the report.
func (r Report) op() Op {
	text := strings.ToValidUTF8(r.Text[:min(len(r.Text), maxReport)], "")
	return Op{Kind: OpSet, Key: r.Key(), Value: []byte(text), TTL: busyTTL}
}

// Reports returns the reports of all sets.
func Reports(m *state.Machine) (reports []Report) {
	for item := range m.Range(reportPrefix, "") {
		escaped, kind, _ := strings.Cut(strings.TrimPrefix(item.Key, reportPrefix), "/")
		if set, err := url.PathUnescape(escaped); err == nil {
			reports = append(reports, Report{Set: set, Kind: ReportKind(kind), Text: string(item.Value)})
		}
	}

	for prefix := range m.FormerCopies() {
		if set, err := url.PathUnescape(strings.TrimSuffix(prefix[len(state.FormerPrefix):], "/")); err == nil {
			reports = append(reports, Report{Set: set, Kind: FormerCopy})
		}
	}
	return reports
}

// Reporter decides what the journals of one set in this process report. The zero value is ready. It is
// safe for concurrent use.
type Reporter struct {
	mu       sync.Mutex
	since    time.Time     // the start of the current window
	encoding time.Duration // within the window
	largest  int           // the bytes of a state within the window
}

// observe counts a state that was encoded, and returns the reports that are due, without their set.
func (r *Reporter) observe(took time.Duration, size int) (due []Report) {
	r.mu.Lock()
	defer r.mu.Unlock()

	now := time.Now()
	r.encoding, r.largest = r.encoding+took, max(r.largest, size)
	if window := now.Sub(r.since); window >= busyWindow {
		if share := r.encoding.Seconds() / window.Seconds(); share >= busyShare {
			text := fmt.Sprintf("a worker spends %.0f%% of a processor on encoding states of up to %d bytes", 100*share, r.largest)
			due = append(due, Report{Kind: BusyEncoding, Text: text})
		}
		r.since, r.encoding, r.largest = now, 0, 0
	}
	return due
}

// storeReports makes one attempt to store each report that is due.
func (j *Journal[State, Event]) storeReports() {
	for _, r := range j.reports {
		r.Set = j.host.Set
		ctx, cancel := j.host.Late.WithTimeout(j.host.Context, reportTime, 2*late.Commit)
		_, _ = j.host.Store.Commit(ctx, Txn{Ops: []Op{keepCopies, r.op()}}) // it is repeated while its cause lasts
		cancel()
	}
	j.reports = nil
}
