package main

import (
	"strings"
	"testing"
)

func TestPeersKeep(t *testing.T) {
	t.Parallel()
	file := writePeers(t, t.TempDir(), "alpha", "bravo", "charlie", "delta")

	cli(t, "peers", "keep", "--file", file).want(t, exitUsage)
	if r := cli(t, "peers", "keep", "alpha", "zulu", "--file", file); r.code == exitOK || !strings.Contains(r.err, "zulu") {
		t.Errorf("with an unknown name: %+v", r)
	}
	cli(t, "peers", "keep", "alpha", "charlie", "--file", file).want(t, exitOK, "- bravo", "- delta")
	cli(t, "peers", "keep", "alpha", "charlie", "--file", file).want(t, exitOK)

	if r := cli(t, "peers", "show", file).want(t, exitOK, "alpha", "charlie"); strings.Contains(r.out, "bravo") {
		t.Errorf("the list is\n%s", r.out)
	}
}
