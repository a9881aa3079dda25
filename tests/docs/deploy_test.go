package docs

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/peers"
)

const deploy = root + "/examples/deploy/"

// unitCommand returns the command of the systemd unit.
func unitCommand(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(deploy + "kith.service")
	if err != nil {
		t.Fatal(err)
	}
	return string(regexp.MustCompile(`(?m)^ExecStart=(.*)$`).FindSubmatch(text)[1])
}

// TestUnit has systemd check the unit, if it is installed.
func TestUnit(t *testing.T) {
	if _, err := exec.LookPath("systemd-analyze"); err != nil {
		t.Skip("systemd-analyze is not installed")
	}
	text, err := os.ReadFile(deploy + "kith.service")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "kith.service")
	text = bytes.Replace(text, []byte("/usr/local/bin/kith"), []byte("/bin/true"), 1) // the program must exist
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	out, _ := exec.Command("systemd-analyze", "verify", "--man=no", path).CombinedOutput()
	for line := range strings.Lines(string(out)) { // other units of this system can have faults, too
		if strings.Contains(line, "kith.service") {
			t.Error(line)
		}
	}
}

// manifest has what the test needs of Kubernetes objects.
type manifest struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		ClusterIP   string `yaml:"clusterIP"`
		ServiceName string `yaml:"serviceName"`
		Replicas    int
		Ports       []struct{ Port uint16 }
		Template    struct {
			Spec struct {
				Containers []struct{ Command []string }
			}
		}
	}
}

// TestStatefulSet checks that the parts of the manifest match each other, and that kith accepts the peers list and the flags.
func TestStatefulSet(t *testing.T) {
	long.Test(t)
	text, err := os.ReadFile(deploy + "statefulset.yaml")
	if err != nil {
		t.Fatal(err)
	}
	objects := make(map[string]manifest)
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var m manifest
		if err := decoder.Decode(&m); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		objects[m.Kind] = m
	}
	service, set := objects["Service"], objects["StatefulSet"]
	if service.Spec.ClusterIP != "None" || set.Spec.ServiceName != service.Metadata.Name {
		t.Errorf("the pods have no names in DNS: %+v", service)
	}
	list := new(peers.Peers)
	if err := json.Unmarshal([]byte(objects["ConfigMap"].Data["peers.json"]), list); err != nil {
		t.Fatal(err)
	}
	if err := list.Validate(); err != nil || len(list.Peers) != set.Spec.Replicas {
		t.Errorf("%d peers, %d replicas, %v", len(list.Peers), set.Spec.Replicas, err)
	}
	for i, p := range list.Peers {
		name := set.Metadata.Name + "-" + string(rune('0'+i))
		if p.Name != name || p.Domain != name+"."+service.Metadata.Name {
			t.Errorf("pod %d is in the list as %+v", i, p)
		}
		for _, port := range []uint16{p.Port, p.Control()} {
			if !slices.ContainsFunc(service.Spec.Ports, func(have struct{ Port uint16 }) bool { return have.Port == port }) {
				t.Errorf("the service lacks port %d", port)
			}
		}
	}
	command := set.Spec.Template.Spec.Containers[0].Command
	run(t, root, nil, "go", slices.Concat([]string{"run", "./cmd/kith"}, command[1:], []string{"--help"})...)
}
