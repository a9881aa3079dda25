package kithtype_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/kith-go/kith/kithtype"
)

// Programs compare findings with ==, also after a trip through JSON.
func TestFindingComesBackEqual(t *testing.T) {
	sent := kithtype.Finding{Code: "no-leader", Nodes: kithtype.NewNodeSet("charlie", "", "bravo", "charlie")}
	data, err := json.Marshal(sent)
	if text := string(data); err != nil || !strings.Contains(text, `"nodes":["bravo","charlie"]`) || strings.Contains(text, "reporters") {
		t.Fatalf("got %s, %v", data, err)
	}

	var got kithtype.Finding
	if err := json.Unmarshal(data, &got); err != nil || got != sent {
		t.Errorf("got %+v, %v", got, err)
	}
	if !got.Nodes.Contains("bravo") || got.Nodes.Contains("brav") || got.Reporters.Contains("") {
		t.Errorf("the sets are %v and %v", got.Nodes, got.Reporters)
	}
}
