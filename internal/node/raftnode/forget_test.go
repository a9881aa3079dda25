package raftnode

import (
	"testing"

	"github.com/kith-go/kith/internal/node/roster/peerlist"
)

func TestRenamedMemberIsNotForgotten(t *testing.T) {
	s := peerlist.Replicated{Voters: []string{"a", "b"}, Renamed: map[string]string{"b": "x", "c": "y", "d": "z"}}
	stays := staying(s, func(name string) bool { return name == "c" || name == "e" })
	for name, want := range map[string]bool{"a": true, "x": true, "y": true, "z": false, "e": true, "f": false} {
		if stays(name) != want {
			t.Errorf("%s stays: got %v", name, !want)
		}
	}
}
