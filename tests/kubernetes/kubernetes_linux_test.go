package kubernetes

import (
	"flag"
	"fmt"
	"maps"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

var (
	imageFlag    = flag.String("image", "", "run TestKubernetes with this `archive` of make dist")
	programsFlag = flag.String("programs", root+"/bin/kubernetes", "the `directory` of install-programs")
	stepsFlag    = flag.String("steps", "", "run only the steps with these `names`, separated by commas; all but counter install the chart")
)

// resumeLimit is how long writes may wait once the pods that they need run.
const resumeLimit = 5 * time.Second

// scenario is a release under load.
type scenario struct {
	*rig
	release
	image   string // its name
	history *history
}

// A step begins and ends with three healthy agents.
type step struct {
	name string
	run  func(*scenario, *testing.T)
}

var steps = []step{
	{"install", (*scenario).install},
	{"deploy", (*scenario).deployProgram},
	{"rollout", (*scenario).rollOut},
	{"scale", (*scenario).scaleToFive},
	{"shrink", (*scenario).scaleToOne},
	{"kill", (*scenario).killLeader},
	{"crash", (*scenario).killHolder},
	{"volume", (*scenario).replaceVolume},
	{"pods", (*scenario).deleteAllPods},
	{"typo", (*scenario).breakConfigMap},
	{"zone", (*scenario).loseZone},
	{"restore", (*scenario).restore},
	{"recover", (*scenario).recover},
	{"neighbours", (*scenario).installNeighbours},
}

func TestKubernetes(t *testing.T) {
	if *imageFlag == "" {
		t.Skip(`"make test-kubernetes" runs it`)
	}
	chosen, withCounter := chosenSteps(t)

	work := os.Getenv(workVariable)
	if work == "" {
		isolate(t)
		return
	}
	checkIsolation(t)

	r := startRig(t, work, *imageFlag)
	if withCounter {
		t.Run(counterStep, r.testCounter)
	}

	s := &scenario{
		rig:     r,
		release: release{namespace},
		image:   imageName(t, *imageFlag),
		history: record(t),
	}
	for _, step := range chosen {
		finished := false
		t.Run(step.name, func(t *testing.T) {
			defer describeFailure(t)

			began := time.Now()
			step.run(s, t)
			s.verify(t)
			t.Logf("the longest pause of writes was %v", s.history.longestPause(began).Round(time.Millisecond))
			finished = true
		})
		if !finished {
			return
		}
	}
}

// chosenSteps returns the steps of the chart that -steps selects, and whether it selects testCounter.
func chosenSteps(t *testing.T) (chosen []step, withCounter bool) {
	switch *stepsFlag {
	case "":
		return steps, true
	case counterStep:
		return nil, true
	}

	chosen = []step{steps[0]}
	for name := range strings.SplitSeq(*stepsFlag, ",") {
		if name == counterStep {
			withCounter = true
			continue
		}

		i := slices.IndexFunc(steps, func(s step) bool { return s.name == name })
		if i < 0 {
			t.Fatalf("-steps: there is no step %q", name)
		}
		if i > 0 {
			chosen = append(chosen, steps[i])
		}
	}
	return chosen, withCounter
}

// record collects the reports of the workload until the test ends.
func record(t *testing.T) *history {
	conn, err := net.ListenPacket("udp", controlAddr+":9000")
	must(t, err)

	h := newHistory()
	var reading sync.WaitGroup
	reading.Go(func() {
		for b := make([]byte, 256); ; {
			n, _, err := conn.ReadFrom(b)
			if err != nil {
				return
			}
			h.add(string(b[:n]))
		}
	})
	t.Cleanup(func() {
		conn.Close()
		reading.Wait()
	})
	return h
}

func describeFailure(t *testing.T) {
	if t.Failed() {
		out, _ := try("", "sh", "-c", "kubectl get pods,pvc -A -o wide; kubectl get events -A --field-selector type=Warning | tail -n 20")
		t.Log("\n" + out)
	}
}

// verify checks that the cluster is healthy, all its users work, no acknowledged write is lost, and
// the lock has never had two holders.
func (s *scenario) verify(t *testing.T) {
	s.awaitHealthy(t, 3)
	s.awaitPods(t, "kith-observers", 2, pod.ready)

	s.awaitWrites(t, time.Now())
	s.awaitHolder(t)
	for _, fault := range s.history.lockFaults() {
		t.Error(fault)
	}

	acknowledged := s.history.acknowledged()
	stored, err := s.client(t, s.agents(t)[0]).Names(call(t), "writes/", "", 0)
	must(t, err)
	lost := slices.DeleteFunc(slices.Clone(acknowledged), func(key string) bool {
		_, found := slices.BinarySearch(stored, key)
		return found
	})
	if len(lost) > 0 {
		t.Fatalf("%d of %d acknowledged writes are lost, such as %s", len(lost), len(acknowledged), lost[0])
	}
	t.Logf("all %d acknowledged writes are there", len(acknowledged))
}

func (s *scenario) awaitHolder(t *testing.T) {
	t.Helper()
	now := time.Now()
	await(t, func() error {
		if !s.history.heldSince(now) {
			return fmt.Errorf("the lock has had no holder since %v", now)
		}
		return nil
	})
}

// awaitWrites waits until each writer has written after a time, and returns how long that took.
func (s *scenario) awaitWrites(t *testing.T, since time.Time) (delays map[string]time.Duration) {
	t.Helper()
	time.Sleep(time.Until(since.Add(runsWithin))) // so that writers that have ended do not count

	await(t, func() error {
		var done bool
		if delays, done = s.history.resumed(since, time.Now()); !done {
			return fmt.Errorf("only these have written since %v: %v", since, delays)
		}
		return nil
	})
	return delays
}

// checkWritesResume checks the delay of the writers whose names have a prefix.
func (s *scenario) checkWritesResume(t *testing.T, since time.Time, prefix string) {
	t.Helper()
	delays, checked := s.awaitWrites(t, since), 0

	for _, name := range slices.Sorted(maps.Keys(delays)) {
		t.Logf("%s has written after %v", name, delays[name].Round(time.Millisecond))
		if strings.HasPrefix(name, prefix) {
			checked++
			if delays[name] > resumeLimit {
				t.Errorf("%s took longer than %v", name, resumeLimit)
			}
		}
	}
	if checked == 0 {
		t.Errorf("no writer %s* runs", prefix)
	}
}

// checkReplacement waits until all agents run, some of them since began. Writes must then resume.
func (s *scenario) checkReplacement(t *testing.T, began time.Time, replaced ...pod) {
	t.Helper()
	former := identities(replaced)
	last := began
	for _, p := range s.awaitPods(t, "kith", 3, func(p pod) bool {
		return !p.started().IsZero() && !slices.Contains(former, identities([]pod{p})[0])
	}) {
		if p.started().After(last) {
			last = p.started()
		}
	}

	t.Logf("all pods have run after %v", last.Sub(began).Round(time.Second))
	s.checkWritesResume(t, last, "")
}

var commandBlock = regexp.MustCompile("(?s)```bash\n(.*?)```")

// follow runs the commands below a heading of docs/kubernetes.md. changes are pairs of a text in
// them and its replacement.
func (r *rig) follow(t *testing.T, heading string, changes ...string) {
	t.Helper()
	_, section, _ := strings.Cut(readFile(t, root+"/docs/kubernetes.md"), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	block := commandBlock.FindStringSubmatch(section)
	if block == nil {
		t.Fatalf("docs/kubernetes.md has no commands below %q", heading)
	}

	script := strings.NewReplacer(append(changes, "charts/kith", absolute(t, chart))...).Replace(block[1])
	run(t, "timeout", fmt.Sprint(patience.Seconds()), "env", "--chdir", r.work, "bash", "-euc", script)
}

// upgrade changes values of the release, and waits for its pods.
func (s *scenario) upgrade(t *testing.T, values string) {
	t.Helper()
	s.follow(t, "Scale", "replicas=5", values)
}
