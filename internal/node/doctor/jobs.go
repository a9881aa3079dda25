package doctor

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

const (
	// jobPrefix is cron.Prefix. Programs without jobs do not link that package.
	jobPrefix = "cron/"
	// jobsPause is the time between two readings of the jobs, of which there can be thousands.
	jobsPause = 20 * time.Second
	// unknownDelay stands for the delay of a job whose leader does not record it.
	unknownDelay = time.Hour
)

// jobRecord is a part of what package cron stores about a job.
type jobRecord struct {
	Func                   string
	Next, Claimed, Skipped time.Time
	Missed                 time.Time
	MissedUntil            time.Time     `json:"missed_until"`
	Delay                  time.Duration `json:"delay_ns"`
	Last                   struct{ Error string }
}

// watchJobs keeps m.jobs up to date until ctx ends.
func (m *Monitor) watchJobs(ctx context.Context) {
	for wakeup.Sleep(ctx, jobsPause) {
		m.jobs.Store(new(m.readJobs()))
	}
}

// readJobs returns the jobs of the cluster, so that a node also notices when all nodes that
// schedule a job are gone.
func (m *Monitor) readJobs() (jobs []health.Job) {
	var items []state.Item
	led := make(map[string]bool)
	_ = m.Raft.View(func(machine *state.Machine) { // without a state, there are none
		for item := range machine.Range(jobPrefix, "") {
			group, _ := machine.Queue(statepb.QueueName_GROUP, item.Key)
			items, led[item.Key] = append(items, item), len(group.Slots) > 0
		}
	})

	now := m.Host.Now()
	for _, item := range items {
		r := jobRecord{Delay: unknownDelay}
		if json.Unmarshal(item.Value, &r) != nil || r.Next.IsZero() || r.Claimed.IsZero() {
			continue // the key of another program, or a job that was removed
		}

		if r.Claimed.After(r.MissedUntil) { // the job is on time again
			r.Missed = time.Time{}
		}

		jobs = append(jobs, health.Job{
			Name:      strings.TrimPrefix(item.Key, jobPrefix),
			Function:  r.Func,
			HasLeader: led[item.Key],
			Due:       r.Next,
			Late:      now.Sub(r.Next.Add(r.Delay)),
			Skipped:   r.Skipped.Equal(r.Claimed),
			Missed:    r.Missed,
			Error:     r.Last.Error,
		})
	}
	return jobs
}
