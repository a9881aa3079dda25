package compat

import (
	"fmt"
	"strings"
)

const (
	onPrefix = `{"if": [{"prefix": "jobs/", "unchanged_since": 0}], "then": [{"put": "jobs/1", "value": ""}]}`
	failing  = `{"if": [{"key": "a", "exists": false}, {"key": "b", "exists": true}]}`
)

// txn sends a transaction to a node, and returns all that the command prints.
func (f *fleet) txn(name, body string) string {
	cmd := f.command(f.t.Context(), "kith", "txn", "--api", f.address(name))
	cmd.Stdin = strings.NewReader(body)
	out, _ := cmd.CombinedOutput() // it has the error, too
	return string(out)
}

// checkKeysAtLevel2 checks that no node ignores a condition on a prefix or a delimiter while one of
// them runs release 0.4.0, and that the others name a failed condition.
func (f *fleet) checkKeysAtLevel2(names []string) {
	f.t.Helper()
	f.kith("set", "dir/key", "")

	for _, name := range names {
		if out := f.txn(name, onPrefix); !strings.Contains(out, "feature level 3") {
			f.t.Errorf("a condition on a prefix at %s: %s", name, out)
		}

		out, err := f.try("kith", "ls", "dir", "--delimiter", "/", "--api", f.address(name))
		if err != nil && strings.Contains(err.Error(), "an agent of kith 0.5.0") {
			continue
		}
		if out != "dir/\n" {
			f.t.Errorf("a delimiter at %s: %q, %v", name, out, err)
		}
		if out := f.txn(name, failing); !strings.Contains(out, `"index": 1`) {
			f.t.Errorf("a failed condition at %s: %s", name, out)
		}
	}
}

// checkKeysAtLevel3 checks that a condition on a prefix works once all nodes are upgraded.
func (f *fleet) checkKeysAtLevel3(names []string) {
	f.t.Helper()
	poll(f.t, func() error { // the last observer of 0.4.0 is registered until its session ends
		if out := f.txn(names[0], onPrefix); !strings.Contains(out, `"succeeded": true`) {
			return fmt.Errorf("the first transaction: %s", out)
		}
		return nil
	})

	for _, name := range names {
		if out := f.txn(name, onPrefix); !strings.Contains(out, "but there was one at revision") {
			f.t.Errorf("the second transaction at %s: %s", name, out)
		}
	}
}

// checkReserve checks whether a drain mark passes a full quota, which takes feature level 4.
func (f *fleet) checkReserve(want bool) {
	f.t.Helper()
	f.kith("set", "ballast", strings.Repeat("x", 1024))
	f.kith("limits", "state_bytes=1KiB")
	defer f.kith("limits", "state_bytes=1GiB")

	poll(f.t, func() error { // a former observer is registered until its session ends
		_, err := f.try("kith", "set", "kith/drained/gone", "", "--api", f.address("alpha"))
		if want && err != nil || !want && !strings.Contains(fmt.Sprint(err), "quota") {
			return fmt.Errorf("a drain mark at the quota: %v; want success: %v", err, want)
		}
		return nil
	})
}
