package kubernetes

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/kv"
)

const releaseValues = `
spread: {zones: required}
backup: {existingClaim: backups, every: 1m, keep: 3}
networkPolicy: {enabled: true}
observers: {image: ` + workloadImage + `}
`

// surroundings are the claim for the backups, and two clients of the Service.
const surroundings = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: backups}
spec: {storageClassName: shared, accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: clients}
spec:
  replicas: 2
  selector: {matchLabels: {app: clients}}
  template:
    metadata: {labels: {app: clients}}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 2000, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: client
          image: ` + workloadImage + `
          args: [client, "http://kith-api.shop:2033"]
          env: [{name: TOKEN, valueFrom: {secretKeyRef: {name: kith, key: token}}}]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
`

// imageTag returns the value for the image. Its repository is the chart's default.
func (s *scenario) imageTag() string {
	_, tag, _ := strings.Cut(s.image, ":")
	return "image.tag=" + tag
}

func (s *scenario) install(t *testing.T) {
	apply(t, surroundings)
	must(t, os.WriteFile(s.path("values.yaml"), []byte(releaseValues), 0o600))
	s.follow(t, "Install", "image.repository=registry.example.com/kith", s.imageTag()+" --values values.yaml")
	s.awaitPods(t, "clients", 2, pod.ready)
	s.awaitHealthy(t, 3) // a pod can be ready before gossip has told the others of it
	s.kubectl(t, "exec", "kith-0", "--", "kith", "nodes")

	agents, zones := s.agents(t), make(map[string]string)
	for _, p := range agents {
		zones[p.Metadata.Name] = p.zone()
	}
	if zones["kith-0"] == zones["kith-1"] || zones["kith-1"] == zones["kith-2"] || zones["kith-0"] == zones["kith-2"] {
		t.Errorf("the agents run in the zones %v", zones)
	}
	s.checkZones(t, s.release, zones)

	if status := s.status(t, agents[0]); status.Cluster != "shop.kith" || !status.Encrypted {
		t.Errorf("the cluster is called %q; encrypted: %v", status.Cluster, status.Encrypted)
	}
	if code, _ := get(t, agents[0].Status.PodIP+":2033/status"); code != http.StatusUnauthorized {
		t.Errorf("without the token, the API answers %d", code)
	}
}

// checkZones checks the zones that the agents have, by name.
func (s *scenario) checkZones(t *testing.T, r release, want map[string]string) {
	t.Helper()
	await(t, func() error {
		var got struct{ Nodes []struct{ Name, Zone string } }
		must(t, json.Unmarshal([]byte(r.kubectl(t, "exec", "kith-0", "--", "kith", "nodes", "--json")), &got))

		for name, zone := range want {
			if !slices.Contains(got.Nodes, struct{ Name, Zone string }{name, zone}) {
				return fmt.Errorf("the zones are %v, want %v", got.Nodes, want)
			}
		}
		return nil
	})
}

func get(t *testing.T, address string) (code int, body string) {
	t.Helper()
	request, err := http.NewRequestWithContext(call(t), http.MethodGet, "http://"+address, nil)
	must(t, err)
	resp, err := http.DefaultClient.Do(request)
	must(t, err)
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	must(t, err)
	return resp.StatusCode, string(text)
}

// deployProgram replaces the observers, and no agent.
func (s *scenario) deployProgram(t *testing.T) {
	agents, observers, key := identities(s.agents(t)), identities(s.pods(t, "kith-observers")), s.secret(t, "key")

	s.upgrade(t, "observers.podAnnotations.version=second")
	s.awaitPods(t, "kith-observers", 2, func(p pod) bool { return p.ready() && !slices.Contains(observers, identities([]pod{p})[0]) })

	if now := identities(s.agents(t)); !slices.Equal(now, agents) {
		t.Errorf("the agents were %q, and are %q", agents, now)
	}
	if s.secret(t, "key") != key {
		t.Error("the key has changed")
	}

	// A tool that applies the output of "helm template" cannot replace the key either.
	rendered := run(t, "helm", "template", "kith", chart, "--show-only=templates/secret.yaml")
	if _, err := try(rendered, "kubectl", "apply", "--filename=-"); err == nil || !strings.Contains(err.Error(), "immutable") {
		t.Errorf("applying another key: %v", err)
	}
}

func (s *scenario) rollOut(t *testing.T) {
	began, before := time.Now(), s.agents(t)
	s.upgrade(t, "podAnnotations.version=second")
	s.checkReplacement(t, began, before...)
	s.checkNoPause(t, began)

	for _, p := range before {
		volume := s.kubectl(t, "get", "pvc", "state-"+p.Metadata.Name, "--output=jsonpath={.spec.volumeName}")
		info, err := os.Stat(s.path("volumes", volume, "node"))
		must(t, err)
		if info.Mode().Perm() != 0o700 {
			t.Errorf("the state directory of %s has the mode %v", p.Metadata.Name, info.Mode())
		}
	}
}

// checkNoPause checks that the cluster has kept its majority.
func (s *scenario) checkNoPause(t *testing.T, since time.Time) {
	t.Helper()
	s.awaitWrites(t, time.Now())
	if pause := s.history.longestPause(since); pause > resumeLimit {
		t.Errorf("no write was acknowledged for %v", pause)
	}
}

// scale changes replicas to each number. The first agent must not restart.
func (s *scenario) scale(t *testing.T, numbers ...int) {
	began, first := time.Now(), identities(s.agents(t)[:1])
	for _, n := range numbers {
		start := time.Now()
		s.upgrade(t, fmt.Sprint("replicas=", n))
		s.awaitPods(t, "kith", n, pod.ready)
		ready := time.Since(start)
		s.awaitHealthy(t, n)
		t.Logf("%d agents are ready after %v, and healthy after %v", n, ready.Round(time.Second), time.Since(start).Round(time.Second))
	}

	s.checkNoPause(t, began)
	if now := identities(s.agents(t)[:1]); !slices.Equal(now, first) {
		t.Errorf("%q has become %q", first, now)
	}
}

// scaleToFive does so twice. The first time it goes back at once. The second time, the new agents
// find the volumes of the first, and stay until the kubelets have updated the peers files.
func (s *scenario) scaleToFive(t *testing.T) {
	s.scale(t, 5)
	began := time.Now()
	s.upgrade(t, "replicas=3")
	s.awaitPods(t, "kith", 3, pod.ready)
	s.follow(t, "Scale back at once")
	s.awaitHealthy(t, 3)
	s.checkNoPause(t, began)

	s.scale(t, 5)
	await(t, func() error {
		file := s.kubectl(t, "exec", "kith-0", "--", "kith", "peers", "show", "/etc/kith/peers.json")
		if !strings.Contains(file, "kith-4") {
			return fmt.Errorf("kith-0 has the former peers file:\n%s", file)
		}
		return nil
	})

	// Now the files omit the stopped agents, which would leave only after ten minutes.
	began = time.Now()
	s.upgrade(t, "replicas=3")
	first := s.client(t, s.awaitPods(t, "kith", 3, pod.ready)[0])
	await(t, func() error {
		status, err := first.Status(call(t))
		leaves := func(f client.Finding) bool { return f.Code == "peer-leaving" && f.Subject == "kith-4" }
		if err == nil && !slices.ContainsFunc(status.Notices, leaves) {
			err = fmt.Errorf("kith-4 is not leaving: %+v", status.Notices)
		}
		return err
	})
	s.follow(t, "Scale back at once")
	s.awaitHealthy(t, 3)
	s.checkNoPause(t, began)
}

func (s *scenario) scaleToOne(t *testing.T) {
	s.scale(t, 1, 3)

	// A rollback changes replicas, too.
	began := time.Now()
	run(t, "helm", "rollback", "kith", "--wait")
	s.awaitHealthy(t, 1)
	s.scale(t, 3)
	s.checkNoPause(t, began)
}

// kill sends SIGKILL to the container of a pod.
func (s *scenario) kill(t *testing.T, p pod) {
	id := strings.TrimPrefix(p.Status.ContainerStatuses[0].ContainerID, "containerd://")
	s.onNode(t, p.Spec.NodeName, "ctr", "--namespace=k8s.io", "tasks", "kill", "--signal=SIGKILL", id)
}

func (s *scenario) killLeader(t *testing.T) {
	leader, began := s.leader(t), time.Now()
	s.kill(t, leader)
	s.checkReplacement(t, began, leader)
	s.checkNoPause(t, began)
}

// killHolder checks that the network of the pods carries the evidence of a crash.
func (s *scenario) killHolder(t *testing.T) {
	pods := make(map[string]pod) // by the name of its process
	for _, p := range s.pods(t, "kith-observers") {
		_, rest, _ := strings.Cut(s.kubectl(t, "logs", p.Metadata.Name), "this is ")
		name, _, _ := strings.Cut(rest, "\n")
		pods[name] = p
	}

	var victim hold
	await(t, func() error {
		_, victim = s.lastHolds()
		if _, ok := pods[victim.holder]; !ok || time.Since(victim.first) > 3*time.Second {
			return fmt.Errorf("no observer has just got the lock: %+v", victim)
		}
		return nil
	})
	s.kill(t, pods[victim.holder])

	await(t, func() error {
		before, next := s.lastHolds()
		if next.holder == victim.holder {
			return errors.New("the lock has not passed on")
		}

		took := next.first.Sub(before.last)
		if t.Logf("the lock has passed on after %v", took); took > kith.DefaultSessionTTL/2 {
			t.Error("the takeover has waited for the TTL")
		}
		return nil
	})
	s.awaitPods(t, "kith-observers", len(pods), pod.ready)
}

// lastHolds returns the two latest holds of the lock.
func (s *scenario) lastHolds() (before, last hold) {
	h := s.history
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, token := range slices.Sorted(maps.Keys(h.holds)) {
		before, last = last, h.holds[token]
	}
	return before, last
}

func (s *scenario) replaceVolume(t *testing.T) {
	leader, began := s.leader(t), time.Now()
	member := s.status(t, leader).Consensus.RaftID
	s.follow(t, "Replace a volume", "kith-1", leader.Metadata.Name)
	s.checkReplacement(t, began, leader)

	s.awaitHealthy(t, 3)
	s.checkNoPause(t, began)
	for _, p := range s.agents(t) {
		if s.status(t, p).Consensus.RaftID == member {
			t.Errorf("%s still has its state", p.Metadata.Name)
		}
	}
}

// deleteAllPods gives all agents new addresses, while DNS has the former ones.
func (s *scenario) deleteAllPods(t *testing.T) {
	began, before := time.Now(), s.agents(t)
	s.kubectl(t, "delete", "pods", "--selector=app=kith", "--wait=false")
	s.checkReplacement(t, began, before...)
}

// breakConfigMap replaces a pod while the peers file is invalid.
func (s *scenario) breakConfigMap(t *testing.T) {
	valid := s.kubectl(t, "get", "configmap", "kith", `--output=jsonpath={.data.peers\.json}`)
	write := func(text string) {
		s.kubectl(t, "patch", "configmap", "kith", "--patch", fmt.Sprintf(`{"data": {"peers.json": %q}}`, text))
	}

	write(strings.Replace(valid, `"port"`, `port`, 1))
	s.kubectl(t, "delete", "pod", "kith-2")
	status := s.status(t, s.awaitPods(t, "kith", 3, pod.ready)[2])
	if problems := strings.Join(status.Problems, "\n"); !strings.Contains(problems, "peers.json") {
		t.Errorf("the problems are %q", problems)
	}

	// Any change of a pod makes its kubelet read the ConfigMap at once.
	write(valid)
	s.kubectl(t, "annotate", "pods", "--selector=app=kith", "--overwrite", "typo=corrected")
}

// loseZone cuts the power of the leader's zone.
func (s *scenario) loseZone(t *testing.T) {
	var nodes []int
	lost := s.leader(t).zone()
	for i, zone := range nodeZones {
		if zone == lost {
			nodes = append(nodes, i+1)
		}
	}

	began := time.Now()
	s.powerOff(t, nodes...)

	// Until Kubernetes notices the failure, its Service also sends clients to the lost agent.
	s.checkWritesResume(t, time.Now(), "observer")

	agents := s.awaitPods(t, "kith", 3, func(p pod) bool { return p.ready() == (p.zone() != lost) })
	s.checkWritesResume(t, time.Now(), "")
	s.checkNoPause(t, began)
	s.awaitHolder(t)

	left := agents[slices.IndexFunc(agents, pod.ready)]
	if d, err := s.client(t, left).Diagnose(call(t)); err != nil || d.Healthy {
		t.Errorf("without the zone, the doctor finds %+v, %v", d.Findings, err)
	}

	for _, number := range nodes {
		s.powerOn(t, number)
	}
	for app, n := range map[string]int{"kith": 3, "kith-observers": 2, "clients": 2} {
		s.awaitPods(t, app, n, func(p pod) bool { return p.ready() && (p.zone() != lost || p.started().After(began)) })
	}
}

// beginCluster runs a procedure that begins a new cluster, and checks that no restart repeats it.
// The writes that were acknowledged after since may be lost.
func (s *scenario) beginCluster(t *testing.T, since time.Time, heading string, changes ...string) {
	s.follow(t, "Begin maintenance")
	s.history.forget(since)
	s.follow(t, heading, changes...)
	s.follow(t, "End maintenance")
	s.verify(t)

	first := s.agents(t)[0]
	cluster := s.status(t, first).Consensus.ClusterID
	s.kill(t, first)
	s.checkReplacement(t, time.Now(), first)

	if now := s.status(t, s.awaitPods(t, "kith", 3, pod.ready)[0]).Consensus.ClusterID; now != cluster {
		t.Errorf("a restart has changed the cluster from %s to %s", cluster, now)
	}
}

func (s *scenario) restore(t *testing.T) {
	c := s.client(t, s.agents(t)[0])
	var scheduled string
	await(t, func() error {
		status, err := c.Status(call(t))
		if err != nil || status.Backup == nil || status.Backup.Path == "" {
			return fmt.Errorf("there is no scheduled backup: %+v, %v", status.Backup, err)
		}
		scheduled = status.Backup.Path
		return nil
	})

	// Each agent sees the scheduled backups, whichever has made them.
	for _, p := range s.agents(t) {
		s.kubectl(t, "exec", p.Metadata.Name, "--", "kith", "backup", "--verify", scheduled)
	}

	backedUp := time.Now()
	s.follow(t, "Back up")
	_, _, err := c.DeletePrefix(call(t), "writes/")
	must(t, err)
	_, err = c.Set(call(t), "accident", nil, client.WriteOptions{})
	must(t, err)

	s.beginCluster(t, backedUp, "Restore a backup")
	if _, err := s.client(t, s.agents(t)[0]).Get(call(t), "accident"); !errors.Is(err, kv.ErrNotFound) {
		t.Errorf("a key from after the backup: %v", err)
	}
}

// recover loses two of three volumes.
func (s *scenario) recover(t *testing.T) {
	// After a linearizable read, the remaining agent has all that was acknowledged before.
	since := time.Now()
	_, err := s.client(t, s.agents(t)[0]).Names(call(t), "writes/", "", 1)
	must(t, err)

	s.kubectl(t, "delete", "pvc", "state-kith-1", "state-kith-2", "--wait=false")
	s.kubectl(t, "delete", "pods", "kith-1", "kith-2")
	s.awaitPods(t, "kith", 3, func(p pod) bool { return !p.started().IsZero() && !p.ready() })

	s.beginCluster(t, since, "Or recover without a backup")
}

// installNeighbours runs two more clusters with the same names, in other namespaces.
func (s *scenario) installNeighbours(t *testing.T) {
	t.Run("plain manifests", s.installPlain)
	t.Run("zones from values", s.installWithZones)
}

func (s *scenario) installPlain(t *testing.T) {
	plain := release{"plain"}
	createNamespace(t, plain.namespace)
	defer plain.kubectl(t, "delete", "statefulset", "kith", "--ignore-not-found")

	keygen := func() string { return s.kubectl(t, "exec", "kith-0", "--", "kith", "keygen") }
	plain.kubectl(t, "create", "secret", "generic", "kith", "--from-literal=key="+keygen(), "--from-literal=token="+keygen())
	images := regexp.MustCompile(`ghcr\.io/kith-go/kith:[^"]+`)
	apply(t, images.ReplaceAllString(readFile(t, root+"/examples/deploy/statefulset.yaml"), s.image), "--namespace=plain")
	apply(t, readFile(t, root+"/examples/fleet/fleet.yaml"), "--namespace=plain", "--dry-run=server")
	agents := plain.awaitPods(t, "kith", 3, pod.ready)

	checkMemory(t, plain.client(t, agents[0]), agents)

	s.follow(t, "Without Helm", "kubectl", "kubectl --namespace=plain")
	plain.kubectl(t, "scale", "statefulset", "kith", "--replicas=1")
	plain.awaitPods(t, "kith", 1, pod.ready)
	_, _, err := plain.client(t, agents[0]).DeletePrefix(call(t), "")
	must(t, err)
}

// checkMemory fills the default quota and rewrites it twice. The agents must stay within their request.
func checkMemory(t *testing.T, c *client.Client, agents []pod) {
	const quota, request, valueSize = 96 << 20, 512 << 20, 256 << 10

	set := func(i int) error {
		_, err := c.Set(call(t), fmt.Sprint("large/", i), make([]byte, valueSize), client.WriteOptions{})
		return err
	}
	await(t, func() error {
		if limits, err := c.Limits(call(t)); err != nil || limits.StateBytes != quota {
			return fmt.Errorf("the limits are %+v, %v", limits, err)
		}
		return nil
	})

	keys, most := quota/valueSize-1, 0.0
	resident := regexp.MustCompile(`(?m)^process_resident_memory_bytes (.*)$`)
	for i := range 3 * keys {
		must(t, set(i%keys))
		if i%16 == 0 {
			_, metrics := get(t, agents[i%len(agents)].Status.PodIP+":2034/metrics")
			bytes, err := strconv.ParseFloat(resident.FindStringSubmatch(metrics)[1], 64)
			must(t, err)
			most = max(most, bytes)
		}
	}

	if err := set(keys); !errors.Is(err, kv.ErrQuota) {
		t.Errorf("beyond the quota: %v", err)
	}
	if t.Logf("at the quota, an agent has used up to %.0f MiB", most/(1<<20)); most > request {
		t.Error("that is more than it requests")
	}
}

// installWithZones is for a Kubernetes that gives pods no zones. The cluster grows from one agent.
func (s *scenario) installWithZones(t *testing.T) {
	other := release{"other"}
	createNamespace(t, other.namespace)
	helm := func(args ...string) { run(t, "helm", append(args, "--namespace=other", "--wait")...) }

	helm("install", "kith", chart, "--set", s.imageTag()+",replicas=1,zone.fieldPath=metadata.labels['unset'],zone.ofPods={x,y,z}")
	helm("upgrade", "kith", chart, "--reset-then-reuse-values", "--set=replicas=3")
	other.awaitHealthy(t, 3)
	s.checkZones(t, other, map[string]string{"kith-0": "x", "kith-1": "y", "kith-2": "z"})

	if key := other.secret(t, "key"); key == s.secret(t, "key") {
		t.Error("two releases have one key")
	}
	helm("uninstall", "kith")
	other.secret(t, "key") // it stays
}
