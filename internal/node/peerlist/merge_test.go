package peerlist

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/kith-go/kith/peers"
)

// listOf returns a list of peers, each "name/pid" or "name/pid@address", and of info, "key=value".
func listOf(t *testing.T, text string) *peers.Peers {
	t.Helper()
	if text == "-" {
		return nil
	}
	list := &peers.Peers{}
	for _, w := range strings.Fields(text) {
		if key, value, ok := strings.Cut(w, "="); ok {
			if list.Info == nil {
				list.Info = map[string]any{}
			}
			list.Info[key] = value
			continue
		}
		name, rest, _ := strings.Cut(w, "/")
		pid, addr, ok := strings.Cut(rest, "@")
		p := &peers.Peer{Name: name, IPAddr: "10.0.0." + pid, Port: 1}
		if ok {
			p.IPAddr = addr
		}
		if err := json.Unmarshal([]byte(pid), &p.PID); err != nil {
			t.Fatal(err)
		}
		list.Peers = append(list.Peers, p)
	}
	return list
}

// TestMerge: each edit applies by itself, unless the entry was changed elsewhere (S18).
func TestMerge(t *testing.T) {
	for name, tc := range map[string]struct {
		base, edited, agreed, want string
		conflicts                  string // names
	}{
		"an old file":               {base: "a/1 b/2", edited: "a/1 b/2", agreed: "a/1 c/3", want: "a/1 c/3"},
		"added":                     {base: "a/1 b/2", edited: "a/1 b/2 c/3", agreed: "a/1 b/2 d/4", want: "a/1 b/2 c/3 d/4"},
		"removed":                   {base: "a/1 b/2", edited: "a/1", agreed: "a/1 b/2 d/4", want: "a/1 d/4"},
		"removed here and there":    {base: "a/1 b/2", edited: "a/1", agreed: "a/1", want: "a/1"},
		"moved":                     {base: "a/1 b/2", edited: "a/1 b/2@x", agreed: "a/1 b/2", want: "a/1 b/2@x"},
		"moved here and there":      {base: "a/1 b/2", edited: "a/1 b/2@x", agreed: "a/1 b/2@x", want: "a/1 b/2@x"},
		"moved to another place":    {base: "a/1 b/2", edited: "a/1 b/2@x", agreed: "a/1 b/2@y", want: "a/1 b/2@y", conflicts: "b"},
		"removed, and moved there":  {base: "a/1 b/2", edited: "a/1", agreed: "a/1 b/2@y", want: "a/1 b/2@y", conflicts: "b"},
		"moved, and removed there":  {base: "a/1 b/2", edited: "a/1 b/2@x", agreed: "a/1", want: "a/1", conflicts: "b"},
		"removed, and vacated":      {base: "a/1 b/2", edited: "a/1", agreed: "a/1 b/2@0.0.0.1", want: "a/1"},
		"moved, and vacated":        {base: "a/1 b/2", edited: "a/1 b/2@x", agreed: "a/1 b/2@0.0.0.1", want: "a/1 b/2@x"},
		"another one has vacated":   {base: "a/1 b/2", edited: "a/1", agreed: "a/1 b/3@0.0.0.1", want: "a/1 b/3@0.0.0.1", conflicts: "b"},
		"renamed":                   {base: "a/1 b/2", edited: "a/1 z/2", agreed: "a/1 b/2 c/3", want: "a/1 z/2 c/3"},
		"info":                      {base: "a/1 x=1 y=1", edited: "a/1 x=2 y=1", agreed: "a/1 x=1 y=3 z=4", want: "a/1 x=2 y=3 z=4"},
		"a stamp in each file":      {base: "a/1 at=1", edited: "a/1 at=2", agreed: "a/1 at=3", want: "a/1 at=2"},
		"label in conflict":         {base: "a/1 cluster=1", edited: "a/1 cluster=2", agreed: "a/1 cluster=3", want: "a/1 cluster=3", conflicts: "info/cluster"},
		"the first list of a node":  {base: "-", edited: "a/1", agreed: "b/2", want: "a/1 b/2"},
		"the same peer added twice": {base: "a/1", edited: "a/1 c/3", agreed: "a/1 c/3@y", want: "a/1 c/3@y", conflicts: "c"},
	} {
		merged, conflicts := merge(listOf(t, tc.base), listOf(t, tc.edited), listOf(t, tc.agreed))
		want := listOf(t, tc.want)
		if !merged.Diff(want).Empty() || !sameInfo(merged, want) {
			t.Errorf("%s: %v %v", name, merged.Diff(want), merged.Info)
		}
		var names []string
		for _, c := range conflicts {
			names = append(names, c.Entry)
		}
		if got := strings.Join(names, " "); got != tc.conflicts {
			t.Errorf("%s: conflicts %q", name, got)
		}
	}
}
