package kubernetes

import (
	"slices"
	"testing"
)

// TestRestricted checks each pod against the restricted Pod Security standard, and against the
// chart's own promises. It accepts only fields that the standard does not limit, or that it checks.
// In TestKubernetes, the API server enforces the standard itself.
func TestRestricted(t *testing.T) {
	t.Parallel()
	check := func(t *testing.T, all objects, pods int) {
		for name, o := range all {
			if !o.Spec.Template.IsZero() {
				pods--
				t.Run(name, func(t *testing.T) { checkRestricted(t, all.pod(t, name)) })
			}
		}
		if pods != 0 {
			t.Errorf("%d pod templates are missing", pods)
		}
	}

	t.Run("plain", func(t *testing.T) {
		for i, m := range plainManifests {
			check(t, parse(t, readFile(t, root+"/"+m.path)), i+1)
		}
	})
	t.Run("all values", func(t *testing.T) { check(t, render(t, allValues, "--set=replicas=1"), 3) })
	t.Run("assigned IDs", func(t *testing.T) {
		all := render(t, "podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}")
		check(t, all, 1)
		if s := all.pod(t, "StatefulSet/kith").Spec.Security; s.User != nil || len(s.Other) > 0 {
			t.Errorf("the pod has %+v", s)
		}
	})
}

func checkRestricted(t *testing.T, p podTemplate) {
	allow := func(fields map[string]any, allowed ...string) {
		for name := range fields {
			if !slices.Contains(allowed, name) {
				t.Errorf("the field %s is not allowed", name)
			}
		}
	}

	allow(p.Spec.Other, "enableServiceLinks", "imagePullSecrets", "nodeSelector", "priorityClassName", "restartPolicy",
		"terminationGracePeriodSeconds", "tolerations")
	for _, volume := range p.Spec.Volumes {
		allow(volume, "name", "configMap", "emptyDir", "persistentVolumeClaim", "secret")
	}
	if p.Spec.Token == nil || *p.Spec.Token {
		t.Error("the pod has a service account token")
	}

	s := p.Spec.Security
	allow(s.Other, "runAsGroup", "fsGroup")
	if !s.NonRoot || s.User != nil && *s.User == 0 || s.Seccomp.Type != "RuntimeDefault" || s.GroupPolicy != "OnRootMismatch" {
		t.Errorf("the pod has %+v", s)
	}

	for _, c := range p.Spec.Containers {
		for _, port := range c.Ports {
			allow(port, "name", "containerPort")
		}

		s := c.Security
		allow(s.Other)
		dropsAll := slices.Equal(s.Capabilities.Drop, []string{"ALL"}) && s.Capabilities.Add == nil
		if s.Escalation == nil || *s.Escalation || !s.ReadOnlyRoot || !dropsAll || s.User != nil || s.Seccomp.Type != "" {
			t.Errorf("the container has %+v", s)
		}
	}
}
