package docs

import (
	"errors"
	"io"
	"maps"
	"os"
	"testing"

	"go.yaml.in/yaml/v3"
)

// availability has the fields of Kubernetes objects that keep a cluster running.
type availability struct {
	Kind string
	Spec struct {
		MaxUnavailable int `yaml:"maxUnavailable"`
		Selector       struct {
			MatchLabels map[string]string `yaml:"matchLabels"`
		}
		Template struct {
			Metadata struct{ Labels map[string]string }
			Spec     struct {
				Containers []struct {
					Resources    struct{ Requests map[string]string }
					StartupProbe struct {
						HTTPGet struct{ Path string } `yaml:"httpGet"`
					} `yaml:"startupProbe"`
				}
			}
		}
	}
}

// Evictions take one pod at a time, and a pod that waits for the others is not restarted.
func TestStatefulSetAvailability(t *testing.T) {
	file, err := os.Open(deploy + "statefulset.yaml")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()

	objects := make(map[string]availability)
	for decoder := yaml.NewDecoder(file); ; {
		var object availability
		if err := decoder.Decode(&object); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		objects[object.Kind] = object
	}

	budget, pod := objects["PodDisruptionBudget"].Spec, objects["StatefulSet"].Spec.Template
	if budget.MaxUnavailable != 1 || !maps.Equal(budget.Selector.MatchLabels, pod.Metadata.Labels) {
		t.Errorf("the budget is %+v", budget)
	}

	agent := pod.Spec.Containers[0]
	if requests := agent.Resources.Requests; requests["cpu"] == "" || requests["memory"] == "" {
		t.Errorf("the agent requests %v", requests)
	}
	if path := agent.StartupProbe.HTTPGet.Path; path != "/livez" {
		t.Errorf("the startup probe asks for %q", path)
	}
}
