package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
)

func TestMessagesShowNoSecret(t *testing.T) {
	dir := filepath.Dir(workdir(t, threePeers))
	noAgent := "unix:" + filepath.Join(dir, "none")
	const agent = "agent --http off --dir state "

	// Each line fails before it opens a connection, except to a socket that does not exist.
	lines := []string{
		"SECRET", "status SECRET", "status --token=SECRET", "status -token=SECRET", "--json=SECRET", "status -tSECRET",
		"status --api " + noAgent + " --token-file SECRET",
		"status --api http://user:SECRET", "status --api http://user:SECRET/x@127.0.0.1", "status --api SECRET:1:2@127.0.0.1",
		"doctor --api " + noAgent + " --key-file SECRET", "doctor --api " + noAgent + " --peers SECRET",
		"set a b --ttl SECRET", "peers validate SECRET", "peers sync --url SECRET", "peers sync --url x --api-key-file SECRET",
		"keygen curve x --key-file SECRET", "keygen --rotate --output SECRET",
		agent + "--key-file SECRET", agent + "--http-token-file SECRET", agent + "--http-read-token-file=SECRET",
		agent + "--peers SECRET", agent + "--peers none.json --join SECRET", agent + "--log-level SECRET",
		agent + "--proxy /a=SECRET", agent + "--proxy /a=http://user:SECRET@127.0.0.1", "agent --http SECRET",
	}
	for _, secret := range []string{kith.NewKey(), "6f1c09ab37d2e4458a90bb21c7", "Zq8xV2mKp0LrT5wYb7NcDg=="} {
		for _, line := range lines {
			r := cli(t, strings.Fields(strings.ReplaceAll(line, "SECRET", secret))...)
			if r.code == exitOK || strings.Contains(r.out+r.err, secret[8:20]) {
				t.Errorf("kith %s: code %d\n%s%s", line, r.code, r.out, r.err)
			}
		}

		for name, line := range map[string]string{
			"KITH_TOKEN_FILE": "status --api " + noAgent,
			"KITH_KEY_FILE":   "keygen curve x",
			"PEERS_SYNC_URL":  "peers sync",
		} {
			r := cliWith(t, "", map[string]string{name: secret}, strings.Fields(line)...)
			if r.code == exitOK || strings.Contains(r.out+r.err, secret[8:20]) {
				t.Errorf("$%s: code %d\n%s%s", name, r.code, r.out, r.err)
			}
		}
	}

	cli(t, "keygen", "--output", kith.NewKey()).want(t, exitUsage, "--output is a secret key")
	cli(t, "status", "--api", noAgent, "--token-file", "./missing").want(t, exitFailed, "./missing")
}

// "kith keygen" is also a way to make passwords and API keys.
func TestGeneratedSecretInURL(t *testing.T) {
	workdir(t, "")
	secret := kith.NewKey()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != secret && r.FormValue("token") != secret {
			http.Error(w, "who are you?", http.StatusUnauthorized)
			return
		}
		fmt.Fprint(w, threePeers)
	}))
	defer server.Close()

	for _, url := range []string{server.URL + "?token=" + secret, strings.Replace(server.URL, "//", "//kith:"+secret+"@", 1)} {
		cli(t, "peers", "sync", "--url", url, "--output", "-").want(t, exitOK, "alpha")
	}

	r := cli(t, "agent", "--http", "off", "--dir", "state", "--redis", "redis://:"+secret+"@127.0.0.1/first")
	if r.want(t, exitUsage, "the database is not a number"); strings.Contains(r.err, secret[8:20]) {
		t.Errorf("the error shows the password: %s", r.err)
	}
	cli(t, "peers", "sync", "--url", secret).want(t, exitUsage, "--url is a secret key")
}

func TestMessagesShowNamesOfMachines(t *testing.T) {
	workdir(t, threePeers)

	for _, name := range []string{"i-0123456789abcdef0", "3f2c8a1e-9b7d-4c55-a0e3-6d1f2b4c8e90", "Production-Database-01"} {
		r := cli(t, "agent", "--http", "off", "--dir", "state", "--peers", "peers.json", "--name", name)
		if r.code == exitOK || !strings.Contains(r.err, name) {
			t.Errorf("--name %s: code %d\n%s", name, r.code, r.err)
		}
	}
}

func TestEqualTokensAreRefused(t *testing.T) {
	workdir(t, "")
	write(t, "all", "hunter2\n")
	write(t, "read", "\ufeffhunter2\r\n")

	cli(t, "agent", "--http", "off", "--dir", "state", "--http-token-file", "all", "--http-read-token-file", "read").want(t, exitFailed, "the same token")
}

func TestCurveFindsKeyBesidePeersFile(t *testing.T) {
	workdir(t, threePeers)
	cli(t, "keygen", "--output", "key").want(t, exitOK)
	want := cli(t, "keygen", "curve", "x", "--key-file", "key").want(t, exitOK).out

	if err := os.MkdirAll("home/.fluidfs", 0o700); err != nil {
		t.Fatal(err)
	}
	cli(t, "keygen", "--output", "home/.fluidfs/key").want(t, exitOK) // of another cluster
	cli(t, "keygen", "curve", "x").want(t, exitOK, want)
}

// A cluster whose file says "Cluster" has always run as "kith". It must go on doing so, and say why.
func TestIgnoredClusterLabelIsReported(t *testing.T) {
	long.Test(t)
	t.Parallel()
	needSignals(t)
	dir := t.TempDir()
	file := writePeers(t, dir, "alpha")
	good := read(t, file)
	write(t, file, strings.Replace(good, `"info": {}`, `"info": {"Cluster": "shop"}`, 1))

	ready := launch(t, dir, "agent", "--json", "--http", "off", "--dir", "state").ready(t)
	if ready.Cluster != "kith" {
		t.Errorf("the label is %q", ready.Cluster)
	}

	api := "unix:" + filepath.Join(dir, "state", "http.sock")
	const report = "info.Cluster: not used as the label"
	cli(t, "peers", "validate", file).want(t, exitOK, report)
	cli(t, "status", "--api", api).want(t, exitUnhealthy, report)
	cli(t, "doctor", "--api", api).want(t, exitUnhealthy, report)

	for _, step := range []struct{ text, report string }{
		{strings.Replace(good, `"name"`, "“name”", 1), "typographic quote"},
		{strings.Replace(good, `"info": {}`, `"info": {"cluster": "a", "cluster": "b"}`, 1), "occurs twice"},
	} {
		write(t, file, step.text)
		wait.Until(t, fmt.Sprintf("status says %q", step.report), func() bool {
			return strings.Contains(cli(t, "status", "--api", api).out, step.report)
		})
		cli(t, "doctor", "--api", api).want(t, exitUnhealthy, step.report)
	}

	write(t, file, good)
	wait.Until(t, "the node is healthy", func() bool { return cli(t, "status", "--api", api).code == exitOK })
}
