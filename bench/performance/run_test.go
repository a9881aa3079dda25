package main

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestStore(t *testing.T) {
	const (
		partial = "start of a node of one, p50: kith 1 ms\n"
		whole   = partial + `resident memory of examples/replica, a node of one: kith 2 MiB
size of replica-stripped: kith 3 MiB
load of a peers file with 10000 peers: kith 4 ms
`
	)
	crash := errors.New("crash")

	for _, test := range []struct {
		name, old, output string
		failed            error
		smoke             bool
		// want is the commit and the status of the stored result afterwards.
		want    string
		wantErr bool
	}{
		{name: "first run", output: whole, want: "new complete"},
		{name: "second run", old: whole, output: whole, want: "new complete"},
		{name: "failure without older results", output: partial, failed: crash, want: "new incomplete", wantErr: true},
		{name: "failure with better results", old: whole, output: partial, failed: crash, want: "old complete", wantErr: true},
		{name: "failure without figures", failed: crash, want: " ", wantErr: true},
		{name: "missing figures", output: partial, want: "new incomplete", wantErr: true},
		{name: "malformed output", old: whole, output: whole + "x: kith ?\n", want: "old complete", wantErr: true},
		{name: "smoke", old: whole, output: whole, smoke: true, want: "old complete"},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := runner{root: t.TempDir()}
			if test.old != "" {
				if err := r.store("start", "commit: old\n", test.old, nil); err != nil {
					t.Fatal(err)
				}
			}

			r.smoke = test.smoke
			if err := r.store("start", "commit: new\n", test.output, test.failed); (err != nil) != test.wantErr {
				t.Errorf("error %v", err)
			}
			stored, err := loadResult(r.root, "start")
			if got := stored.header["commit"] + " " + stored.header["status"]; err != nil || got != test.want {
				t.Errorf("stored %q, %v; want %q", got, err, test.want)
			}
		})
	}
}

func TestFailedSuiteStopsNoOther(t *testing.T) {
	selected, err := selectSuites([]string{"kv", "lock", "msg"})
	if err != nil {
		t.Fatal(err)
	}

	var ran []string
	succeeded, err := each(t.Context(), "testing", selected, func(s suite) error {
		ran = append(ran, s.name)
		if s.name == "lock" {
			return errors.New("crash")
		}
		return nil
	})
	if !slices.Equal(ran, []string{"kv", "lock", "msg"}) || len(succeeded) != 2 {
		t.Errorf("ran %v, of which %d succeeded", ran, len(succeeded))
	}
	if err == nil || !strings.Contains(err.Error(), "ARGS=lock") {
		t.Errorf("error %v does not say how to repeat the suite", err)
	}

	if _, err := selectSuites([]string{"keys"}); err == nil {
		t.Error("no error for an unknown suite")
	}
}
