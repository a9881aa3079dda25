package kubernetes

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/peers"
)

// allValues uses every part of the chart.
const allValues = `
imagePullSecrets: [{name: registry}]
storage: {className: fast}
spread: {hosts: preferred, zones: required}
zone: {ofPods: [a, b, c]}
backup: {existingClaim: backups}
networkPolicy: {enabled: true}
podMonitor: {enabled: true, labels: {release: prometheus}}
prometheusRule: {enabled: true, labels: {release: prometheus}}
noCrashDetection: true
extraArgs: [--log-format=json]
priorityClassName: high
<<: &pod
  env: [{name: TZ, value: UTC}]
  volumes: [{name: more, emptyDir: {}}]
  volumeMounts: [{name: more, mountPath: /more}]
  podAnnotations: {team: shop}
  podLabels: {team: shop, app: ignored}
  nodeSelector: {pool: small}
  tolerations: [{operator: Exists}]
observers:
  <<: *pod
  image: registry.example.com/shop:1
  args: [serve]
  ports: [{name: web, containerPort: 8080}]
`

func TestLint(t *testing.T) {
	t.Parallel()
	values := filepath.Join(t.TempDir(), "values.yaml")
	must(t, os.WriteFile(values, []byte(allValues), 0o600))

	run(t, helmPath(t), "lint", "--strict", "--kube-version=1.34.0", chart)
	run(t, helmPath(t), "lint", "--strict", "--kube-version=1.34.0", chart, "--values="+values, "--set=replicas=1")
}

func TestChartVersion(t *testing.T) {
	var c struct {
		Version string
		App     string `yaml:"appVersion"`
	}
	must(t, yaml.Unmarshal([]byte(readFile(t, chart+"/Chart.yaml")), &c))
	if c.Version != kith.Version || c.App != kith.Version {
		t.Errorf("the chart has %+v, and kith is %s", c, kith.Version)
	}
}

func TestBadValues(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"replicas: 0":                             "replicas",
		"replicas: 2":                             "choose 1 or 3",
		"replica: 5":                              "replica",
		"spread: {zones: always}":                 "zones",
		"backup: {every: daily}":                  "every",
		"clusterName: Shop":                       "clusterName",
		"fullnameOverride: 1st.shop":              "cannot name a Service",
		"resources: {requests: {memory: 64Mi}}":   "at least 192Mi",
		"resources: {requests: {memory: 512m}}":   "give a size in Mi",
		"quota: 1Gi":                              "needs resources.requests.memory of 4224Mi",
		"storage: {size: 1Gi}":                    "needs storage.size of 1408Mi",
		"quota: 0Mi":                              "at least 1Mi",
		"zone: {ofPods: [a b]}":                   "ofPods",
		"resources: {limits: {memory: 256Mi}}":    "below the request",
		"terminationGracePeriodSeconds: 5":        "terminationGracePeriodSeconds",
		"observers: {image: shop, healthPort: x}": "healthPort",

		"{observers: {image: shop}, resources: {requests: {memory: 2Gi}}}": "to 784Mi or more",
		"{noCrashDetection: true, refusalMeansCrash: true}":                "set at most one",
	} {
		if _, err := template(t, "kith", values); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", values, err, want)
		}
	}
}

func TestSmallObserversCanBeUpgraded(t *testing.T) {
	t.Parallel()
	all := render(t, "{observers: {image: shop}, resources: {requests: {memory: 2Gi}}}", "--is-upgrade")
	if spec := all.pod(t, "Deployment/kith-observers").Spec; len(spec.Containers) != 1 {
		t.Errorf("the observers have %d containers", len(spec.Containers))
	}
}

func peersOf(t *testing.T, configMap object) *peers.Peers {
	t.Helper()
	list := new(peers.Peers)
	must(t, json.Unmarshal([]byte(configMap.Data["peers.json"]), list))
	must(t, list.Validate())
	return list
}

// TestPartsMatch checks the names, labels, ports and paths by which the objects refer to each other.
func TestPartsMatch(t *testing.T) {
	t.Parallel()
	all := render(t, allValues, "--set=replicas=5")
	set, agents, observers := all["StatefulSet/kith"], all.pod(t, "StatefulSet/kith"), all.pod(t, "Deployment/kith-observers")
	agent, observer := agents.Spec.Containers[0], observers.Spec.Containers[0]

	for _, name := range []string{"StatefulSet/kith", "Service/kith", "Service/kith-join", "Service/kith-api", "PodDisruptionBudget/kith"} {
		if s := all[name].Spec.Selector; !s.selects(agents) || s.selects(observers) {
			t.Errorf("%s selects %+v, want only the agents", name, s)
		}
	}
	if s := all["Deployment/kith-observers"].Spec.Selector; s.selects(agents) || !s.selects(observers) {
		t.Errorf("the Deployment selects %+v", s)
	}
	if n := all["PodDisruptionBudget/kith"].Spec.MaxUnavailable; n != 1 {
		t.Errorf("%d agents may be evicted", n)
	}

	headless, join, api := all["Service/"+set.Spec.ServiceName].Spec, all["Service/kith-join"].Spec, all["Service/kith-api"].Spec
	if headless.ClusterIP != "None" || !headless.NotReady || join.ClusterIP != "" || !join.NotReady || api.NotReady {
		t.Errorf("the Services are %+v, %+v and %+v", headless, join, api)
	}
	if agent.flag("http") != fmt.Sprint(":", api.Ports[0].Port) || agent.flag("http-token-file") == "" {
		t.Errorf("the command is %q", agent.Command)
	}

	list := peersOf(t, all["ConfigMap/kith"])
	if len(list.Peers) != *set.Spec.Replicas || list.Peers[2].Zone != "c" || list.Peers[3].Zone != "" {
		t.Errorf("for %d replicas the list is %s", *set.Spec.Replicas, all["ConfigMap/kith"].Data)
	}
	for i, p := range list.Peers {
		// An agent that adds itself must get the entry that the file has.
		if p.Name != fmt.Sprint("kith-", i) || p.Domain != strings.Replace(agent.flag("advertise"), "$(POD)", p.Name, 1) {
			t.Errorf("pod %d is in the list as %+v", i, p)
		}
		if want := fmt.Sprint("kith-join:", p.Control()); agent.flag("join") != want || observer.variable("KITH_JOIN") != want {
			t.Errorf("pods do not join at %s", want)
		}
	}

	checkContainer(t, agent, agent.flag("peers"), agent.flag("key-file"), agent.flag("http-token-file"), agent.flag("dir"), agent.flag("backup-dir")+"/")
	checkContainer(t, observer, observer.variable("KITH_KEY_FILE"))
}

func checkContainer(t *testing.T, c container, files ...string) {
	t.Helper()
	for _, file := range files {
		if !strings.Contains(fmt.Sprint(c.Mounts), "{"+path.Dir(file)+"}") {
			t.Errorf("%s has no volume for %q", c.Image, file)
		}
	}
	if got := fmt.Sprint(c.Startup, c.Readiness, c.Liveness); got != "{{/livez health}} {{/readyz health}} {{/livez health}}" {
		t.Errorf("%s has the probes %s", c.Image, got)
	}
	if zone := c.variable("KITH_ZONE"); zone != "metadata.labels['topology.kubernetes.io/zone']" {
		t.Errorf("%s has the zone %q", c.Image, zone)
	}
}

func TestSpread(t *testing.T) {
	t.Parallel()
	for values, want := range map[string][2]string{
		"": {"requiredDuringSchedulingIgnoredDuringExecution", "ScheduleAnyway"},
		"spread: {hosts: preferred, zones: required}": {"preferredDuringSchedulingIgnoredDuringExecution", "DoNotSchedule"},
	} {
		spec := render(t, values).pod(t, "StatefulSet/kith").Spec
		hosts, zones := fmt.Sprint(spec.Affinity.Apart[want[0]]), spec.Spread[0]
		if !strings.Contains(hosts, "kubernetes.io/hostname") || zones.Key != "topology.kubernetes.io/zone" || zones.When != want[1] {
			t.Errorf("%q: %v, %+v", values, spec.Affinity, spec.Spread)
		}
	}
}

func TestObserversSpreadWithoutZones(t *testing.T) {
	t.Parallel()
	spec := render(t, "observers: {image: shop}").pod(t, "Deployment/kith-observers").Spec
	if len(spec.Spread) != 1 || !strings.Contains(fmt.Sprint(spec.Affinity.Apart), "kubernetes.io/hostname") {
		t.Errorf("got %v and %+v", spec.Affinity, spec.Spread)
	}
}

func TestTemplateHasNoJob(t *testing.T) {
	t.Parallel()
	if manifest, err := templateOf(t, chart, "kith", "replicas: 1"); err != nil || strings.Contains(manifest, "kind: Job") {
		t.Errorf("got %v and\n%s", err, manifest)
	}
}

func TestHeapLimit(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"env: []":                                "[461MiB]",
		"resources: {limits: {memory: 1Gi}}":     "[922MiB 922MiB]",
		"env: [{name: GOMEMLIMIT, value: 1GiB}]": "[1GiB 1GiB]",
	} {
		all := render(t, fmt.Sprintf("{%s, observers: {image: shop, %[1]s}}", values))
		var got []string
		for _, name := range []string{"StatefulSet/kith", "Deployment/kith-observers"} {
			for _, v := range all.pod(t, name).Spec.Containers[0].Env {
				if v.Name == "GOMEMLIMIT" {
					got = append(got, v.Value)
				}
			}
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s: got %s, want %s", values, got, want)
		}
	}
}

// Scaling, and deploying the program, must not change the template of the agents.
func TestAgentsDoNotRestart(t *testing.T) {
	t.Parallel()
	agents := func(values string) string {
		template := render(t, values)["StatefulSet/kith"].Spec.Template
		text, err := yaml.Marshal(&template)
		must(t, err)
		return string(text)
	}

	before := agents("")
	after := agents(`{replicas: 5, observers: {image: "shop:2", replicas: 9}, networkPolicy: {enabled: true}, podMonitor: {enabled: true}}`)
	if before != after {
		t.Errorf("the template has changed from\n%s\nto\n%s", before, after)
	}
}

func TestReleasesAreSeparate(t *testing.T) {
	t.Parallel()
	seen := make(map[string]bool)
	for _, c := range []struct{ release, namespace, name string }{
		{"kith", "shop", "kith"}, {"kith", "staging", "kith"}, {"jobs", "shop", "jobs-kith"}, {"kith-2", "shop", "kith-2"},
	} {
		manifest, err := template(t, c.release, "", "--namespace="+c.namespace)
		must(t, err)
		all := parse(t, manifest)
		if label := peersOf(t, all["ConfigMap/"+c.name]).Info["cluster"]; label != c.namespace+"."+c.name {
			t.Errorf("%+v has the label %v", c, label)
		}

		secret := all["Secret/"+c.name]
		if !secret.Immutable || secret.Metadata.Annotations["helm.sh/resource-policy"] != "keep" {
			t.Errorf("the Secret can be replaced or lost: %+v", secret.Metadata)
		}
		for entry, encoded := range secret.Data {
			text, err := base64.StdEncoding.DecodeString(encoded)
			if err == nil && entry == "key" {
				_, err = clusterkey.Parse(string(text))
			}
			if err != nil || len(text) < 32 || seen[encoded] {
				t.Errorf("%+v has the %s %s: %v", c, entry, text, err)
			}
			seen[encoded] = true
		}
	}

	if len(seen) != 8 {
		t.Errorf("four releases have %d keys and tokens", len(seen))
	}
}

func TestExistingSecret(t *testing.T) {
	t.Parallel()
	manifest, err := template(t, "kith", "{existingSecret: mine, replicas: 1, observers: {image: shop}}")
	must(t, err)
	if strings.Contains(manifest, "kind: Secret") || strings.Count(manifest, `secretName: "mine"`) != 3 {
		t.Errorf("the manifest is\n%s", manifest)
	}
}

func TestQuotaFitsMemory(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"":            "96MiB",
		"quota: 10Mi": "10MiB",
		"{resources: {requests: {memory: 4224Mi}}, storage: {size: 5Gi}}": "1024MiB",
		"storage: {size: 1Ti}":                   "96MiB",
		"resources: {requests: {memory: 1.5Gi}}": "352MiB",
		"resources: {requests: {memory: 1G}}":    "206MiB",
	} {
		if got := render(t, values).pod(t, "StatefulSet/kith").Spec.Containers[0].flag("quota"); got != want {
			t.Errorf("%q: the quota is %s, want %s", values, got, want)
		}
	}
}

func TestOptionalParts(t *testing.T) {
	t.Parallel()
	for name := range render(t, "") {
		if kind := path.Dir(name); !slices.Contains([]string{"ConfigMap", "PodDisruptionBudget", "Secret", "Service", "StatefulSet"}, kind) {
			t.Errorf("by default there is %s", name)
		}
	}

	all := render(t, "observers: {image: shop, replicas: null, healthPort: 0}")
	observer := all.pod(t, "Deployment/kith-observers").Spec.Containers[0]
	if all["Deployment/kith-observers"].Spec.Replicas != nil || observer.Liveness != (probe{}) || observer.Ports != nil {
		t.Errorf("the observers have replicas, or %+v", observer)
	}
}

func TestNetworkPolicy(t *testing.T) {
	t.Parallel()
	all := render(t, allValues, "--set=replicas=1")
	policy := all["NetworkPolicy/kith"].Spec
	if !policy.PodSelector.selects(all.pod(t, "StatefulSet/kith")) || policy.PodSelector.selects(all.pod(t, "Deployment/kith-observers")) {
		t.Errorf("the policy is for %+v", policy.PodSelector)
	}

	own := policy.Ingress[0].From[0].PodSelector
	for _, name := range []string{"StatefulSet/kith", "Deployment/kith-observers", "Job/kith-shrink"} {
		if !own.selects(all.pod(t, name)) || own.selects(podTemplate{}) {
			t.Errorf("the policy admits %+v, want %s", own, name)
		}
	}
	if ports := fmt.Sprint(policy.Ingress[0].Ports, policy.Ingress[1].Ports, policy.Ingress[2].Ports); ports != "[] [{2033}] [{2034}]" {
		t.Errorf("the ports are %s", ports)
	}

	// A rule with an empty list of peers would admit everyone.
	if rules := render(t, "networkPolicy: {enabled: true, clients: [], monitors: []}")["NetworkPolicy/kith"].Spec.Ingress; len(rules) != 1 {
		t.Errorf("without clients and monitors, the rules are %+v", rules)
	}
}

func TestMonitoring(t *testing.T) {
	t.Parallel()
	all := render(t, allValues)
	monitor := all["PodMonitor/kith"].Spec
	if !monitor.Selector.selects(all.pod(t, "StatefulSet/kith")) || !monitor.Selector.selects(all.pod(t, "Deployment/kith-observers")) ||
		monitor.Endpoints[0].Port != "health" || monitor.Endpoints[0].Relabelings[0]["replacement"] != "shop/kith" {
		t.Errorf("the PodMonitor is %+v", monitor)
	}

	rendered := all["PrometheusRule/kith"].Spec.Groups
	var groups []struct{ Rules []struct{ Expr string } }
	must(t, rendered.Decode(&groups))
	if want := strings.Count(readFile(t, chart+"/files/alerts.yaml"), "- alert:"); len(groups[0].Rules) != want {
		t.Errorf("there are %d rules, want %d", len(groups[0].Rules), want)
	}

	metric := regexp.MustCompile(`\b(?:up|kith_\w+|process_\w+)\b(\{job="shop/kith")?`)
	for _, rule := range groups[0].Rules {
		for _, m := range metric.FindAllStringSubmatch(rule.Expr, -1) {
			if m[1] == "" {
				t.Errorf("%s is not limited to the release in %s", m[0], rule.Expr)
			}
		}
	}

	promtool, err := exec.LookPath(root + "/bin/promtool")
	if err != nil {
		promtool = need.Program(t, "promtool", "prometheus")
	}
	text, err := yaml.Marshal(map[string]*yaml.Node{"groups": &rendered})
	must(t, err)
	file := filepath.Join(t.TempDir(), "rules.yaml")
	must(t, os.WriteFile(file, text, 0o600))
	run(t, promtool, "check", "rules", file)
}

// TestCommands checks that the programs accept the flags of the manifests.
func TestCommands(t *testing.T) {
	long.Test(t)
	t.Parallel()
	all, fleet := render(t, allValues, "--set=replicas=1"), parse(t, readFile(t, root+"/examples/fleet/fleet.yaml"))

	bin := t.TempDir()
	run(t, "go", "build", "-o", bin, root+"/cmd/kith", root+"/examples/fleet")
	for _, p := range []podTemplate{all.pod(t, "StatefulSet/kith"), all.pod(t, "Job/kith-shrink"), fleet.pod(t, "Deployment/fleet-kith-observers")} {
		command := p.Spec.Containers[0].Command
		run(t, filepath.Join(bin, command[0]), append(command[1:], "--help")...)
	}
}
