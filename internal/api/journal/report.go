package journal

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/retry"
)

const (
	// reportPrefix is outside the prefixes of sets, which hold only journals.
	reportPrefix = "kith/journal-reports/"
	// reportTTL ends a report that no owner has repeated.
	reportTTL = 7 * 24 * time.Hour
	// reportPause is how long an owner does not repeat a report.
	reportPause = time.Hour
	// reportTime is how long the writer tries to store one.
	reportTime = 5 * time.Second
	// maxReport is the lowest value_bytes.
	maxReport = 1024
)

// ReportKind says what a Report is about. The texts are parts of keys.
type ReportKind string

// The kinds of reports.
const (
	ReplayDiffers   ReportKind = "replay"
	ReplayAccepted  ReportKind = "replay-accepted" // ReplayDiffers under RehearseNever
	SnapshotDiffers ReportKind = "split"
	SnapshotSkipped ReportKind = "skipped"
	RequestReused   ReportKind = "request-id"
	ReshardLoses    ReportKind = "reshard"
	FormerCopy      ReportKind = "copy" // has no text, and no key of its own
)

// replayKind returns the kind of report for a replay that differs. A program that has turned
// rehearsals off may know that its function does not repeat itself.
func (r Rehearsals) replayKind() ReportKind {
	if r == RehearseNever {
		return ReplayAccepted
	}
	return ReplayDiffers
}

// log logs a report of this kind, with attributes that say where it is from.
func (k ReportKind) log(log *slog.Logger, text string, where ...any) {
	switch k {
	case SnapshotDiffers: // which does no harm to a value that never changes
		log.Info("a snapshot changes the state of a journal", append(where, "reason", text)...)
	case ReplayAccepted:
		log.Info("a replay changes the results of a journal", append(where, "reason", text)...)
	default:
		log.Error("the program breaks a rule of journals", append(where, "problem", text)...)
	}
}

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
	return Op{Kind: OpSet, Key: r.Key(), Value: []byte(text), TTL: reportTTL}
}

func (r Report) store(ctx context.Context, store Store) error {
	_, err := store.Commit(ctx, Txn{Ops: []Op{keepCopies, r.op()}})
	return err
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

// takeReport reports whether a report of this kind is due, and counts it.
func (j *Journal[State, Event]) takeReport(kind ReportKind) bool {
	if last, ok := j.reported[kind]; ok && time.Since(last) < reportPause {
		return false
	}
	j.reported[kind] = time.Now()
	return true
}

// reportOf returns a report about the shard.
func (h *Host) reportOf(kind ReportKind, text string) Report {
	return Report{Set: h.Set, Kind: kind, Text: fmt.Sprintf("shard %d: %s", h.Index, text)}
}

// report logs and stores a mistake of the program, or a suspicion. The journal continues.
func (j *Journal[State, Event]) report(kind ReportKind, text string) {
	if !j.takeReport(kind) {
		return
	}

	kind.log(j.host.Log, text, "shards", j.host.Set, "shard", j.host.Index)
	j.storeReport(j.host.reportOf(kind, text))
}

// reportSkipped reports that the next owner has to replay events. That is a risk and no mistake, so a
// program that has turned rehearsals off only gets the log. It blocks for at most limit, and makes one
// attempt. Any goroutine may call it.
func (h *Host) reportSkipped(reason string, limit time.Duration) {
	h.inform("skipping the snapshot of a journal", reason)
	if h.Rehearsals == RehearseNever {
		return
	}

	ctx, cancel := context.WithTimeout(h.Context, limit)
	defer cancel()

	_ = h.reportOf(SnapshotSkipped, "the next owner replays the latest events, because "+reason).store(ctx, h.Store) // the log has it
}

// storeReport tries again later if it fails, as at a full quota.
func (j *Journal[State, Event]) storeReport(r Report) {
	ctx, cancel := j.host.Late.WithTimeout(j.host.Context, reportTime, 2*late.Commit)
	defer cancel()

	if r.store(ctx, j.host.Store) != nil {
		time.AfterFunc(retry.Jitter(time.Minute), func() {
			j.assign(func() {
				j.reported[r.Kind] = time.Now() // so that no second one waits beside it
				j.storeReport(r)
			})
		})
	}
}
