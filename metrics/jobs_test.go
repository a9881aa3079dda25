package metrics_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/jobs"
	"github.com/kith-go/kith/kithtest"
)

func TestJobsWithoutWorker(t *testing.T) {
	kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		node := c.Node("alpha")
		for _, delay := range []time.Duration{0, 0, time.Hour} {
			if _, err := jobs.New[int](node, "mail", jobs.Options{}).Add(t.Context(), 1, jobs.Delay(delay)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(90 * time.Second)

		text := scrape(node)
		for _, want := range []string{
			`kith_jobs{queue="mail",state="waiting"} 2`,
			`kith_jobs{queue="mail",state="delayed"} 1`,
			`kith_jobs_oldest_seconds{queue="mail"} 9`,
			`kith_jobs_workers{queue="mail"} 0`,
			`kith_findings{code="jobs-without-workers"`,
		} {
			if !strings.Contains(text, fmt.Sprint("\n", want)) {
				t.Errorf("%s is missing", want)
			}
		}
	})
}
