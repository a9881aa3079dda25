//go:build unix

package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"
)

// report is a line that [work] prints after an acknowledged increment.
type report struct {
	name  string // of the replica
	token uint64
	led   time.Time // a time at which the replica led
	value int       // of the counter
}

// checkLeaders checks that the leaders worked one after the other during the update, and that the
// counter has all their increments.
func checkLeaders(ctx context.Context, c *cluster) (string, error) {
	replicas := maps.Clone(c.update.old)
	maps.Copy(replicas, c.running)

	var reports []report
	for _, r := range replicas {
		own, err := r.reportsSince(c.update.began)
		if err != nil {
			return "", err
		}
		reports = append(reports, own...)
	}

	entry, err := c.any("").api.Get(ctx, counter)
	if err != nil {
		return "", err
	}
	stored, err := strconv.Atoi(string(entry.Value))
	if err != nil {
		return "", err
	}

	leaders, err := verifyReports(reports, stored)
	if err == nil && leaders < 2 {
		err = fmt.Errorf("only %d replicas have led", leaders)
	}
	return fmt.Sprintf("%d leaders, never two at a time; %d increments, none lost", leaders, len(reports)), err
}

func (r *replica) reportsSince(began time.Time) ([]report, error) {
	var reports []report
	for _, line := range r.printedSince("works ", "") {
		next := report{name: r.name}
		var nanoseconds int64
		if _, err := fmt.Sscan(line, &next.token, &nanoseconds, &next.value); err != nil {
			return nil, fmt.Errorf("%s printed %q: %w", r.name, line, err)
		}

		if next.led = time.Unix(0, nanoseconds); next.led.After(began) {
			reports = append(reports, next)
		}
	}
	return reports, nil
}

// verifyReports sorts the reports by time and returns the number of leaders. It returns an error if
// a leader worked after its successor had begun, or if an increment was lost. stored is the value
// of the counter after all reports.
func verifyReports(reports []report, stored int) (leaders int, err error) {
	slices.SortFunc(reports, func(a, b report) int { return cmp.Or(a.led.Compare(b.led), cmp.Compare(a.value, b.value)) })

	var last report
	for _, next := range reports {
		switch {
		case next.token < last.token, next.token == last.token && next.name != last.name:
			return 0, fmt.Errorf("two leaders: %s with token %d, and %s with token %d", last.name, last.token, next.name, next.token)
		case next.value <= last.value:
			return 0, fmt.Errorf("an increment was lost: %s wrote %d, and then %s wrote %d", last.name, last.value, next.name, next.value)
		case next.token > last.token:
			leaders++
		}
		last = next
	}

	if stored < last.value {
		return 0, fmt.Errorf("an increment was lost: %s wrote %d, and the counter is %d", last.name, last.value, stored)
	}
	return leaders, nil
}
