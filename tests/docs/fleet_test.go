package docs

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/peers"
)

// fleetObject has what the test needs of the objects of examples/fleet.
type fleetObject struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		ClusterIP      string `yaml:"clusterIP"`
		ServiceName    string `yaml:"serviceName"`
		MaxUnavailable int    `yaml:"maxUnavailable"`
		Replicas       int
		Selector       struct {
			MatchLabels map[string]string `yaml:"matchLabels"`
			Labels      map[string]string `yaml:",inline"` // of a Service
		}
		Template struct {
			Metadata struct{ Labels map[string]string }
			Spec     struct{ Containers []fleetContainer }
		}
	}
}

type fleetContainer struct {
	Image   string
	Command []string
	Env     []struct{ Name, Value string }
	Ports   []struct {
		Name string
		Port int `yaml:"containerPort"`
	}
	Resources struct{ Requests map[string]string }
	Mounts    []fleetMount `yaml:"volumeMounts"`
	Readiness fleetProbe   `yaml:"readinessProbe"`
	Liveness  fleetProbe   `yaml:"livenessProbe"`
}

type fleetMount struct {
	Path string `yaml:"mountPath"`
}

type fleetProbe struct {
	Get struct{ Path, Port string } `yaml:"httpGet"`
}

// flag returns the value of a flag of the command, or "".
func (c fleetContainer) flag(name string) string {
	if i := slices.Index(c.Command, name); i >= 0 {
		return c.Command[i+1]
	}
	return ""
}

func readFleet(t *testing.T) map[string]fleetObject {
	text, err := os.ReadFile(root + "/examples/fleet/fleet.yaml")
	if err != nil {
		t.Fatal(err)
	}

	objects := make(map[string]fleetObject)
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var o fleetObject
		if err := decoder.Decode(&o); errors.Is(err, io.EOF) {
			return objects
		} else if err != nil {
			t.Fatal(err)
		}
		objects[o.Kind] = o
	}
}

// TestFleetManifest checks that the parts of the manifest match each other.
func TestFleetManifest(t *testing.T) {
	objects := readFleet(t)
	service, voters, observers := objects["Service"], objects["StatefulSet"], objects["Deployment"]
	budget, labels := objects["PodDisruptionBudget"].Spec, voters.Spec.Template.Metadata.Labels

	if service.Spec.ClusterIP != "None" || voters.Spec.ServiceName != service.Metadata.Name {
		t.Errorf("the voters have no names in DNS: %+v", service)
	}
	if !maps.Equal(service.Spec.Selector.Labels, labels) || !maps.Equal(budget.Selector.MatchLabels, labels) ||
		maps.Equal(observers.Spec.Template.Metadata.Labels, labels) {
		t.Error("the service and the disruption budget must select the voters, and only them")
	}
	if budget.MaxUnavailable != (voters.Spec.Replicas-1)/2 {
		t.Errorf("%d of %d voters may be evicted", budget.MaxUnavailable, voters.Spec.Replicas)
	}

	list := new(peers.Peers)
	if err := json.Unmarshal([]byte(objects["ConfigMap"].Data["peers.json"]), list); err != nil {
		t.Fatal(err)
	}
	if err := list.Validate(); err != nil || len(list.Peers) != voters.Spec.Replicas {
		t.Errorf("%d peers, %d replicas, %v", len(list.Peers), voters.Spec.Replicas, err)
	}

	voter, observer := voters.Spec.Template.Spec.Containers[0], observers.Spec.Template.Spec.Containers[0]
	for i, p := range list.Peers {
		if name := fmt.Sprint(voters.Metadata.Name, "-", i); p.Name != name || p.Domain != name+"."+service.Metadata.Name {
			t.Errorf("pod %d is in the list as %+v", i, p)
		}
		if want := fmt.Sprint(service.Metadata.Name, ":", p.Control()); observer.flag("-join") != want {
			t.Errorf("observers join %q, want %q", observer.flag("-join"), want)
		}
	}

	if voter.Image != observer.Image {
		t.Errorf("two images: %s and %s", voter.Image, observer.Image)
	}
	for _, o := range []fleetObject{voters, observers} {
		checkFleetPod(t, o)
	}
}

func checkFleetPod(t *testing.T, o fleetObject) {
	c := o.Spec.Template.Spec.Containers[0]
	if !maps.Equal(o.Spec.Selector.MatchLabels, o.Spec.Template.Metadata.Labels) {
		t.Errorf("%s does not select its pods", o.Kind)
	}
	if c.Resources.Requests["cpu"] == "" || c.Resources.Requests["memory"] == "" {
		t.Errorf("%s requests %v", o.Kind, c.Resources.Requests)
	}

	port := c.Ports[0]
	for want, probe := range map[string]fleetProbe{"/readyz": c.Readiness, "/livez": c.Liveness} {
		if probe.Get.Path != want || probe.Get.Port != port.Name || c.flag("-health") != fmt.Sprint(":", port.Port) {
			t.Errorf("%s probes %+v, and serves at %q", o.Kind, probe.Get, c.flag("-health"))
		}
	}

	files := []string{c.flag("-dir")}
	for _, variable := range c.Env {
		files = append(files, variable.Value)
	}
	for _, file := range files {
		if strings.HasPrefix(file, "/") && !slices.Contains(c.Mounts, fleetMount{path.Dir(file)}) {
			t.Errorf("%s has no volume for %s", o.Kind, file)
		}
	}
}

// TestFleetFlags: the program accepts the commands of the manifest.
func TestFleetFlags(t *testing.T) {
	long.Test(t)
	objects := readFleet(t)
	for _, kind := range []string{"StatefulSet", "Deployment"} {
		command := objects[kind].Spec.Template.Spec.Containers[0].Command
		run(t, root, nil, "go", slices.Concat([]string{"run", "./examples/fleet"}, command[1:], []string{"-help"})...)
	}
}
