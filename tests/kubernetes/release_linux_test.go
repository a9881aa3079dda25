package kubernetes

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/client"
)

// callTimeout limits a call of the test to an agent.
const callTimeout = 20 * time.Second

// pod has what the test needs of a pod.
type pod struct {
	Metadata struct {
		Name, UID         string
		DeletionTimestamp string
	}
	Spec   struct{ NodeName string }
	Status struct {
		PodIP             string
		Conditions        []condition
		ContainerStatuses []struct {
			ContainerID  string
			RestartCount int
			State        struct{ Running struct{ StartedAt time.Time } }
		}
	}
}

type condition struct{ Type, Status string }

// started returns when the container has started, rounded down to a second, or zero.
func (p pod) started() time.Time {
	if len(p.Status.ContainerStatuses) == 0 || p.Metadata.DeletionTimestamp != "" {
		return time.Time{}
	}
	return p.Status.ContainerStatuses[0].State.Running.StartedAt
}

func (p pod) ready() bool {
	return !p.started().IsZero() && slices.Contains(p.Status.Conditions, condition{"Ready", "True"})
}

func (p pod) zone() string { return nodeZones[p.Spec.NodeName[len("node")]-'1'] }

// release is a cluster called kith in a namespace.
type release struct{ namespace string }

func (r release) kubectl(t *testing.T, args ...string) string {
	t.Helper()
	return run(t, "kubectl", append([]string{"--namespace", r.namespace}, args...)...)
}

// pods returns the pods with this label app, sorted by name.
func (r release) pods(t *testing.T, app string) []pod {
	t.Helper()
	var list struct{ Items []pod }
	must(t, json.Unmarshal([]byte(r.kubectl(t, "get", "pods", "--output=json", "--selector=app="+app)), &list))
	return list.Items
}

func (r release) agents(t *testing.T) []pod { return r.pods(t, "kith") }

// secret returns an entry of the Secret.
func (r release) secret(t *testing.T, entry string) string {
	t.Helper()
	text, err := base64.StdEncoding.DecodeString(r.kubectl(t, "get", "secret", "kith", "--output=jsonpath={.data."+entry+"}"))
	must(t, err)
	return strings.TrimSpace(string(text))
}

// client returns a client of the agent in a pod.
func (r release) client(t *testing.T, p pod) *client.Client {
	t.Helper()
	c, err := client.New(p.Status.PodIP+":2033", r.secret(t, "token"))
	must(t, err)
	t.Cleanup(c.Close)
	return c
}

func call(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), callTimeout)
	t.Cleanup(cancel)
	return ctx
}

func (r release) status(t *testing.T, p pod) client.Status {
	t.Helper()
	s, err := r.client(t, p).Status(call(t))
	must(t, err)
	return s
}

// leader returns the pod of the Raft leader.
func (r release) leader(t *testing.T) pod {
	t.Helper()
	pods := r.agents(t)
	name := r.status(t, pods[0]).Consensus.Leader
	i := slices.IndexFunc(pods, func(p pod) bool { return p.Metadata.Name == name })
	if i < 0 {
		t.Fatalf("the leader is %q", name)
	}
	return pods[i]
}

// awaitPods waits until exactly n pods have this label app, and all meet a condition.
func (r release) awaitPods(t *testing.T, app string, n int, ok func(pod) bool) (pods []pod) {
	t.Helper()
	await(t, func() error {
		pods = r.pods(t, app)
		if len(pods) != n || slices.ContainsFunc(pods, func(p pod) bool { return !ok(p) }) {
			return fmt.Errorf("want %d pods of %s, have %+v", n, app, pods)
		}
		return nil
	})
	return pods
}

// awaitHealthy waits until the cluster has n ready agents and no other members, all of them vote,
// and the doctor finds nothing.
func (r release) awaitHealthy(t *testing.T, n int) {
	t.Helper()
	c := r.client(t, r.awaitPods(t, "kith", n, pod.ready)[0])

	await(t, func() error {
		s, err := c.Status(call(t))
		if err != nil {
			return err
		}
		if err := checkVoters(s, n); err != nil {
			return err
		}

		d, err := c.Diagnose(call(t))
		for _, f := range d.Findings {
			if f.Level == client.LevelProblem || f.Level == client.LevelWarning && !isExpected(f, n) {
				err = errors.Join(err, fmt.Errorf("the doctor has found %+v", f))
			}
		}
		return err
	})
}

// checkVoters returns an error unless the cluster has n members, which all vote and are connected.
func checkVoters(s client.Status, n int) error {
	idle := func(m client.ConsensusMember) bool { return !m.Voter || !m.Connected }
	if members := s.Consensus.Members; len(members) != n || slices.ContainsFunc(members, idle) {
		return fmt.Errorf("want %d voters, have %+v", n, members)
	}
	return nil
}

// isExpected reports whether a warning is about this machine, which all nodes share, or about a
// cluster of one agent.
func isExpected(f client.Finding, agents int) bool {
	return f.About == "disks" || agents == 1 && (f.About == "quorum" || f.About == "zones")
}

// identities returns what changes when a pod is replaced or its container restarts.
func identities(pods []pod) (all []string) {
	for _, p := range pods {
		all = append(all, fmt.Sprint(p.Metadata.Name, " ", p.Metadata.UID, " ", p.Status.ContainerStatuses[0].RestartCount))
	}
	return all
}
