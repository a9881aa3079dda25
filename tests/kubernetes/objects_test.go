package kubernetes

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// object has what the tests need of all kinds of Kubernetes objects.
type object struct {
	Kind     string
	Metadata struct {
		Name        string
		Annotations map[string]string
	}
	Immutable bool
	Data      map[string]string
	Spec      struct {
		Replicas       *int
		ClusterIP      string `yaml:"clusterIP"`
		ServiceName    string `yaml:"serviceName"`
		NotReady       bool   `yaml:"publishNotReadyAddresses"`
		MaxUnavailable int    `yaml:"maxUnavailable"`
		Selector       selector
		PodSelector    selector `yaml:"podSelector"`
		Ports          []struct{ Port int }
		Template       yaml.Node
		Ingress        []struct {
			From []struct {
				PodSelector selector `yaml:"podSelector"`
			}
			Ports []struct{ Port int }
		}
		Endpoints []struct {
			Port        string
			Relabelings []map[string]any
		} `yaml:"podMetricsEndpoints"`
		Groups yaml.Node
	}
}

// selector is that of a Service or of any other kind.
type selector struct {
	MatchLabels map[string]string `yaml:"matchLabels"`
	Labels      map[string]string `yaml:",inline"`
}

func (s selector) selects(p podTemplate) bool {
	for _, wanted := range []map[string]string{s.MatchLabels, s.Labels} {
		for name, value := range wanted {
			if p.Metadata.Labels[name] != value {
				return false
			}
		}
	}
	return true
}

type podTemplate struct {
	Metadata struct{ Labels map[string]string }
	Spec     struct {
		Token      *bool           `yaml:"automountServiceAccountToken"`
		Security   securityContext `yaml:"securityContext"`
		Containers []container
		Volumes    []map[string]any
		Affinity   struct {
			Apart map[string]any `yaml:"podAntiAffinity"`
		}
		Spread []struct {
			Key  string `yaml:"topologyKey"`
			When string `yaml:"whenUnsatisfiable"`
		} `yaml:"topologySpreadConstraints"`
		Other map[string]any `yaml:",inline"`
	}
}

type container struct {
	Image         string
	Command, Args []string
	Env           []struct {
		Name, Value string
		From        struct {
			Field struct {
				Path string `yaml:"fieldPath"`
			} `yaml:"fieldRef"`
		} `yaml:"valueFrom"`
	}
	Ports     []map[string]any
	Security  securityContext `yaml:"securityContext"`
	Startup   probe           `yaml:"startupProbe"`
	Readiness probe           `yaml:"readinessProbe"`
	Liveness  probe           `yaml:"livenessProbe"`
	Mounts    []struct {
		Path string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
}

type probe struct {
	Get struct{ Path, Port string } `yaml:"httpGet"`
}

type securityContext struct {
	NonRoot      bool                  `yaml:"runAsNonRoot"`
	User         *int                  `yaml:"runAsUser"`
	GroupPolicy  string                `yaml:"fsGroupChangePolicy"`
	Seccomp      struct{ Type string } `yaml:"seccompProfile"`
	Escalation   *bool                 `yaml:"allowPrivilegeEscalation"`
	ReadOnlyRoot bool                  `yaml:"readOnlyRootFilesystem"`
	Capabilities struct{ Add, Drop []string }
	Other        map[string]any `yaml:",inline"`
}

// flag returns the value of a flag in the command, or "".
func (c container) flag(name string) string {
	for _, word := range c.Command {
		if value, ok := strings.CutPrefix(word, "--"+name+"="); ok {
			return value
		}
	}
	return ""
}

// variable returns the value of an environment variable or the field that it comes from, or "".
func (c container) variable(name string) string {
	for _, v := range c.Env {
		if v.Name == name {
			return v.Value + v.From.Field.Path
		}
	}
	return ""
}

// objects are those of a manifest, by KIND/NAME.
type objects map[string]object

func parse(t *testing.T, manifest string) objects {
	t.Helper()
	all := make(objects)
	for decoder := yaml.NewDecoder(strings.NewReader(manifest)); ; {
		var o object
		err := decoder.Decode(&o)
		if errors.Is(err, io.EOF) {
			return all
		}
		must(t, err)
		all[o.Kind+"/"+o.Metadata.Name] = o
	}
}

// pod returns the pod template of an object.
func (all objects) pod(t *testing.T, name string) (p podTemplate) {
	t.Helper()
	template := all[name].Spec.Template
	if template.IsZero() {
		t.Fatalf("there is no %s with pods", name)
	}
	must(t, template.Decode(&p))
	return p
}

// template runs "helm template" for a release with these values, which are YAML. It gives Helm a
// configuration without a cluster, and a copy of the chart that has its hook all the same.
func template(t *testing.T, release, values string, flags ...string) (string, error) {
	t.Helper()
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(chart)))

	hook := filepath.Join(dir, "templates/shrink.yaml")
	text := strings.Replace(readFile(t, hook), `(lookup "apps/v1" "StatefulSet" .Release.Namespace "")`, "true", 1)
	must(t, os.WriteFile(hook, []byte(text), 0o600))
	return templateOf(t, dir, release, values, flags...)
}

// templateOf is template for the chart in dir, as it is.
func templateOf(t *testing.T, dir, release, values string, flags ...string) (string, error) {
	t.Helper()
	config := filepath.Join(t.TempDir(), "kubeconfig")
	must(t, os.WriteFile(config, nil, 0o600))

	args := []string{"template", release, dir, "--values=-", "--namespace=shop", "--kubeconfig=" + config, "--kube-version=1.34.0"}
	return try(values, helmPath(t), append(args, flags...)...)
}

// render returns the objects of the release kith.
func render(t *testing.T, values string, flags ...string) objects {
	t.Helper()
	manifest, err := template(t, "kith", values, flags...)
	must(t, err)
	return parse(t, manifest)
}
