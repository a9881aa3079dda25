package main

import (
	"os"
	"path/filepath"
	"testing"
)

// A node that has only a server keeps its list with its state.
func TestCommandsFindCopyOfServer(t *testing.T) {
	state := filepath.Join(filepath.Dir(workdir(t, "")), "state")
	if err := os.Mkdir(state, 0o700); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(state, "peers-0123abcd.json")
	write(t, path, `{"replicas": [{"pid": 1, "name": "alpha", "ip_address": "127.0.0.1", "port": 6000}]}`)

	env := map[string]string{"STATE_DIRECTORY": state}
	for command, want := range map[string]string{"path": path, "list": "alpha", "validate": "is valid"} {
		cliWith(t, "", env, "peers", command).want(t, exitOK, want)
	}
}
