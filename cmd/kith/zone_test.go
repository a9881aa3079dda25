package main

import (
	"strings"
	"testing"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/kithtype"
)

func TestAgentZone(t *testing.T) {
	for _, c := range []struct{ flag, env, want, err string }{
		{},
		{env: "b", want: "b"},
		{flag: "a", env: "b", want: "a"},
		{flag: "a b", err: `--zone: "a b" contains ' '`},
		{env: "$(ZONE)", err: `$KITH_ZONE: "$(ZONE)" contains '$'`},
	} {
		a := &app{getenv: func(name string) string { return map[string]string{"KITH_ZONE": c.env}[name] }}
		got, err := a.agentZone(c.flag)
		if got != c.want || (err == nil) != (c.err == "") || err != nil && !strings.HasPrefix(err.Error(), c.err) {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

func TestTablesShowZonesIfThereAreAny(t *testing.T) {
	for _, zone := range []string{"", "eu-west-1a"} {
		var members strings.Builder
		a := &app{stdout: &members, getenv: func(string) string { return "" }}

		nodes := a.nodesTable(client.Nodes{Nodes: []client.NodeInfo{{Name: "alpha", Zone: zone}, {Name: "bravo"}}}, timeOfDay)
		status := &client.ConsensusStatus{Members: []client.ConsensusMember{{Name: "alpha", Zone: zone}}}
		status.Observers = []kithtype.ConsensusObserver{{Name: "web"}}
		a.printConsensusMembers(status, "alpha")

		for _, text := range []string{nodes, members.String()} {
			if strings.Contains(text, "ZONE") != (zone != "") || !strings.Contains(text, zone) {
				t.Errorf("with the zone %q:\n%s", zone, text)
			}
		}
	}
}
