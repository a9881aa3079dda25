package main

import (
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtype"
)

func TestClientsCommand(t *testing.T) {
	t.Parallel()
	c := kithtest.Start(t, 2, kithtest.Options{Configure: func(name string, cfg *kith.Config) {
		if name == "bravo" {
			cfg.Messages.Clients = []string{"desk"}
		}
	}})
	srv := httptest.NewServer(httpapi.New(c.Node("alpha"), httpapi.Options{Open: true}))
	t.Cleanup(srv.Close)
	run := func(args ...string) result {
		return cliWith(t, "", map[string]string{"KITH_API": srv.Listener.Addr().String()}, args...)
	}
	if err := c.Node("alpha").Peer("bravo").Await(t.Context()); err != nil {
		t.Fatal(err)
	}

	first := decode[curveKeys](t, run("clients", "add", "desk", "--json").want(t, exitOK).out)
	run("clients", "add", "desk").want(t, exitFailed, "remove it first")
	run("clients").want(t, exitOK, "desk", "the cluster; the settings of bravo")
	run("clients", "remove", "desk").want(t, exitOK, "bravo: the settings still admit")
	run("clients", "remove", "desk").want(t, exitFailed, "is in the settings of bravo")
	if again := decode[curveKeys](t, run("clients", "add", "desk", "--json").want(t, exitOK).out); again.Secret == first.Secret {
		t.Error("a removed name gets its secret back")
	}

	// A client whose keys could not be saved would be of no use.
	file := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(file, []byte(c.Key()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	run("clients", "add", "reporter", "--output", file).want(t, exitFailed, "exists")
	run("clients", "add", "reporter", "--output", file+".env").want(t, exitOK, "wrote the keys of reporter")

	run("keygen", "--rotate", "--output", file).want(t, exitOK, "step 3 will lock out the ZeroMQ clients desk, reporter")
	second := run("keygen", "--rotate", "--output", file)
	key, err := clusterkey.Parse(strings.TrimSpace(read(t, file)))
	if err != nil {
		t.Fatal(err)
	}
	second.want(t, exitOK, "desk, reporter", "KITH_SERVER_KEY='"+key.CurveServer().Public)

	run("clear").want(t, exitUsage, "kith clients add")
	run("clear", "--yes").want(t, exitOK, "has removed the ZeroMQ clients desk and reporter")
	if list := decode[kithtype.MessageClients](t, run("clients", "--json").want(t, exitOK).out); len(list.Clients) != 1 || list.Clients[0].Key != "" {
		t.Errorf("after kith clear, the clients are %+v", list.Clients)
	}
}

// Keys are often changed where no agent runs.
func TestRotationNamesClientsWithoutAgent(t *testing.T) {
	file := filepath.Join(t.TempDir(), "key")
	cli(t, "keygen", "--output", file).want(t, exitOK)
	for range 2 {
		cli(t, "keygen", "--rotate", "--output", file).want(t, exitOK, "any ZeroMQ clients")
	}
}
