package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/wakeup"
)

const (
	// counterStep selects testCounter in -steps.
	counterStep  = "counter"
	counterImage = "registry.example.com/counter:1"

	// endpointsAge is how late the client may notice that a pod is no longer ready, as a load balancer
	// does. The program's linger is longer.
	endpointsAge = 2 * time.Second
	// requestPause is the time between two requests.
	requestPause = 50 * time.Millisecond
	// rolloutStep is the step in which no request may fail.
	rolloutStep = "rollout"
)

// counter is examples/counter on Kubernetes. Its client sends one request at a time, so a lost write
// or a second cluster shows as a number that does not grow.
type counter struct {
	*rig
	release

	last int // the latest answer
}

// testCounter follows the procedures for a program that is the whole cluster. It needs no chart.
func (r *rig) testCounter(t *testing.T) {
	c := &counter{rig: r, release: release{namespace}}
	manifest := absolute(t, root+"/examples/counter/kubernetes.yaml")
	follow := func(heading string, changes ...string) func(*testing.T) {
		return func(t *testing.T) { r.follow(t, heading, changes...) }
	}

	for _, step := range []struct {
		name     string
		replicas int // afterwards
		run      func(*testing.T)
	}{
		{"start", 3, follow("Start the replicas", "kith keygen", "./kith keygen", "examples/counter/kubernetes.yaml", manifest)},
		{rolloutStep, 3, follow("Update the program")},
		{"grow", 5, follow("Add replicas")},
		{"shrink", 3, follow("Remove replicas")},
		{"grow with former volumes", 5, follow("Add replicas")},
		{"shrink again", 3, follow("Remove replicas")},
		{"volume", 3, c.loseVolume},
		{"pods", 3, func(t *testing.T) { c.kubectl(t, "delete", "pods", "--selector=app=counter") }},
	} {
		passed := t.Run(step.name, func(t *testing.T) {
			defer describeFailure(t)

			requests := c.underLoad(t, func() {
				step.run(t)
				c.awaitVoters(t, step.replicas)
			})
			t.Logf("%d requests were answered, and %d failed", requests.answered, len(requests.failures))
			if step.name == rolloutStep && (requests.answered == 0 || len(requests.failures) > 0) {
				t.Errorf("want an answer to every request:\n%v", errors.Join(requests.failures...))
			}

			for _, p := range c.pods(t, "counter") {
				await(t, func() error { return c.count(t, p.Status.PodIP) })
				if n := p.Status.ContainerStatuses[0].RestartCount; n > 0 {
					t.Errorf("%s has restarted %d times", p.Metadata.Name, n)
				}
			}
			t.Logf("the counter is at %d", c.last)
		})
		if !passed {
			return
		}
	}
	c.kubectl(t, "delete", "--filename", manifest)
}

// loseVolume empties the first pod, which must not form a cluster of its own.
func (c *counter) loseVolume(t *testing.T) {
	before := c.awaitVoters(t, 3).Consensus
	c.follow(t, "Replace the volume of a replica")
	if after := c.awaitVoters(t, 3).Consensus; after.RaftID == before.RaftID || after.ClusterID != before.ClusterID {
		t.Errorf("want a new member of the same cluster; counter-0 was %+v, and is %+v", before, after)
	}
}

// awaitVoters waits until n pods are ready, and are the voters and the only members. It returns the
// status of the first, which is healthy.
func (c *counter) awaitVoters(t *testing.T, n int) (s client.Status) {
	t.Helper()
	c.awaitPods(t, "counter", n, pod.ready)

	await(t, func() error {
		out, err := try("", "kubectl", "exec", "counter-0", "--", "kith", "status", "--json")
		if err != nil {
			return err
		}
		s = client.Status{}
		must(t, json.Unmarshal([]byte(out), &s))
		return checkVoters(s, n)
	})
	return s
}

// tally is the result of the requests during one step.
type tally struct {
	answered int
	failures []error
}

func (y *tally) add(err error) {
	if err == nil {
		y.answered++
	} else {
		y.failures = append(y.failures, fmt.Errorf("%s: %w", time.Now().Format(time.StampMilli), err))
	}
}

// underLoad calls fn while the client sends requests to the pods that are ready. It retries none.
func (c *counter) underLoad(t *testing.T, fn func()) *tally {
	var load sync.WaitGroup
	defer load.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	requests := new(tally)
	load.Go(func() {
		for turn := 0; wakeup.Sleep(ctx, requestPause); {
			// Only the nodes can reach the address of a Service. After an error, the next round asks again.
			outdated := time.Now().Add(endpointsAge)
			out, err := try("", "kubectl", "get", "endpointslices", "--selector=kubernetes.io/service-name=counter-web",
				"--output=jsonpath={.items[*].endpoints[?(@.conditions.ready==true)].addresses[0]}")
			ready := strings.Fields(out)

			for ; wakeup.Sleep(ctx, requestPause) && time.Now().Before(outdated); turn++ {
				switch {
				case err != nil:
				case len(ready) == 0:
					requests.add(errors.New("no pod is ready"))
				default:
					requests.add(c.count(t, ready[turn%len(ready)]))
				}
			}
		}
	})
	fn()
	return requests
}

// count asks a pod for the next number, and checks it.
func (c *counter) count(t *testing.T, ip string) error {
	// The program gives up after 5 s. A Service chooses a pod only for a new connection.
	web := http.Client{Timeout: 6 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	reply, err := web.Post("http://"+ip+":8080/next", "", nil)
	if err != nil {
		return err
	}
	defer reply.Body.Close()

	body, err := io.ReadAll(reply.Body)
	if err != nil {
		return fmt.Errorf("%s answers %s: %w", ip, reply.Status, err)
	}

	var n int
	if _, err := fmt.Sscan(string(body), &n); err != nil || reply.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s: %q", ip, reply.Status, body)
	}
	if n <= c.last {
		t.Errorf("%s answers %d after %d", ip, n, c.last)
	}
	c.last = n
	return nil
}
