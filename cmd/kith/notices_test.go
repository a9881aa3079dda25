package main

import (
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
)

func TestNoticesFailNoCommand(t *testing.T) {
	notices := []client.Finding{{Level: client.LevelNotice, About: "nodes", Code: "journal-copy", Text: "there is a copy"}}
	f := examinedNode{newFakeNode(), kith.Checkup{
		Status:    kith.Status{Name: "alpha", Notices: notices},
		Consensus: &kith.ConsensusStatus{State: "leader", Leader: "alpha"},
	}}
	f.status.Problems, f.status.Notices = nil, notices
	api := serveNode(t, f)

	cli(t, "status", "--api", api).want(t, exitOK, "is healthy", "notices:", "- there is a copy")
	cli(t, "doctor", "--api", api).want(t, exitOK, "notice", "alpha: there is a copy")

	c, err := client.New(api, "")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	d, err := c.Diagnose(t.Context())
	if err != nil || !d.Healthy || len(d.Notices) != 1 {
		t.Fatalf("got %+v, %v", d, err)
	}
	for _, f := range d.Findings {
		if f.Level != client.LevelOK {
			t.Errorf("a program that reads the findings would fail with %v", f)
		}
	}
}
