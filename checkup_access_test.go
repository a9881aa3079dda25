package kith

import (
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/api/usage"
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

	asks := transport.Header{usage.Header: "1"}
	for name, tt := range map[string]struct {
		request transport.Message
		named   bool
	}{
		"a node that asks":             {transport.Message{Peer: "bravo", Header: asks}, true},
		"a client of a gateway":        {transport.Message{Peer: "bravo"}, false},
		"a client of the message port": {transport.Message{Header: asks}, false},
	} {
		reply, err := node.handleCheckup(t.Context(), tt.request)
		if err != nil || strings.Contains(string(reply.Body), `"private/"`) != tt.named {
			t.Errorf("%s gets %s, %v", name, reply.Body, err)
		}
	}
}
