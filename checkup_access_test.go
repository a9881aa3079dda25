package kith

import (
	"strings"
	"testing"

	"github.com/kith-go/kith/transport"
)

func TestCheckupNamesKeysOnlyToNodes(t *testing.T) {
	node, err := Start(t.Context(), Config{Standalone: true})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	if _, err := node.KV().Set(t.Context(), "private/key", nil); err != nil {
		t.Fatal(err)
	}

	reply, err := node.Request(t.Context(), node.Name(), transport.SubjectCheckup, nil)
	if err != nil || !strings.Contains(string(reply.Body), `"private/"`) {
		t.Errorf("a node gets %s, %v", reply.Body, err)
	}

	reply, err = node.handleCheckup(t.Context(), transport.Message{Peer: ""})
	if err != nil || strings.Contains(string(reply.Body), `"private/"`) {
		t.Errorf("a client of the message port gets %s, %v", reply.Body, err)
	}
}
