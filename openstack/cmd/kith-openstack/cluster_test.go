package main

import (
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/openstack/internal/cloudtest"
)

// TestClusterCommands runs command lines one after another. The expected output is a regular expression.
func TestClusterCommands(t *testing.T) {
	long.Test(t)
	cloud := cloudtest.New()
	cloud.Serve(t)
	cloud.AddFloatingIP("203.0.113.7", "web")
	cloud.AddPort("alpha", "10.0.0.1")
	t.Setenv("OS_CLOUD", "")
	for name, value := range cloud.Environment() {
		t.Setenv(name, value)
	}
	t.Chdir(t.TempDir())
	if err := os.WriteFile("token", []byte("\ufeff# of the shop\r\nsecret\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	node := kithtest.Start(t, 1, kithtest.Options{}).Node("alpha")
	agent := httptest.NewServer(httpapi.New(node, httpapi.Options{Token: "secret"}))
	defer agent.Close()
	t.Setenv("KITH_API", agent.URL)
	t.Setenv("KITH_TOKEN_FILE", "token")
	t.Setenv("KITH_TOKEN", "")
	for _, test := range []struct {
		args string // separated by blanks
		code int
		want string
	}{
		{"cluster peers shop", 1, `^kith-openstack: servers with kith-cluster=shop: .*the list is empty`},
		{"server create alpha --flavor 100 --image 1359 --metadata kith-cluster=shop --metadata kith-pid=1", 0, `^server-1\n$`},
		{"server create bravo --flavor 100 --image 1359 --metadata kith-cluster=shop --metadata kith-pid=2", 0, `^server-2\n$`},
		{"cluster peers shop", 0, `(?s)"replicas": \[.*"alpha".*"10.0.0.1".*6000.*"bravo"`},
		{"cluster contacts shop --port 6100", 0, `^10.0.0.1:7100,10.0.0.2:7100\n$`},
		{"cluster follow shop peers.json --timeout 1s", 0, `^$`},
		{"cluster associate 203.0.113.7 --fixed-ip 10.0.0.1", 1, `no fencing token`},
		{"cluster associate 203.0.113.7 --fixed-ip 10.0.0.1 --token 9", 0, `^$`},
		{"cluster associate 203.0.113.7 --fixed-ip 10.0.0.1 --token 8", 1, `the token 8 is stale`},
		{"cluster backup shop backups --keep 1", 0, `^shop/\d+T\d+\.\d+Z\n$`},
		{"cluster backup shop backups --keep 1", 0, `^shop/\d+T\d+\.\d+Z\n$`},
		{"cluster backups shop backups", 0, `^NAME.*\nshop/.*\n$`},
		{"cluster fetch shop backups kith.backup", 0, `^shop/`},
		{"cluster fetch web backups kith.backup", 1, `no such backup in container backups`},
	} {
		var output strings.Builder
		code := run(t.Context(), strings.Fields(test.args), strings.NewReader(""), &output, &output)
		if code != test.code || !regexp.MustCompile(test.want).MatchString(output.String()) {
			t.Errorf("%s: exit code %d, output:\n%s\nwant %d and %s", test.args, code, output.String(), test.code, test.want)
		}
	}
	if content, err := os.ReadFile("kith.backup"); err != nil || !strings.HasPrefix(string(content), "kith backup") {
		t.Errorf("the fetched backup is %.20q, %v", content, err)
	}
	if content, err := os.ReadFile("peers.json"); err != nil || !strings.Contains(string(content), "bravo") {
		t.Errorf("the peers file is %s, %v", content, err)
	}
}
