package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/kith-go/kith/openstack/internal/cloudtest"
)

// TestCommands runs command lines one after another. The expected output is a regular expression.
func TestCommands(t *testing.T) {
	cloud := cloudtest.New()
	cloud.Serve(t)
	t.Setenv("OS_CLOUD", "")
	for name, value := range cloud.Environment() {
		t.Setenv(name, value)
	}
	t.Chdir(t.TempDir())
	if err := os.WriteFile("report.txt", []byte("All is well."), 0o600); err != nil {
		t.Fatal(err)
	}
	tests := []struct {
		args string // separated by blanks
		code int
		want string
	}{
		{"flavor list", 0, `xsmall +1 +1024 MiB`},
		{"image list", 0, `1359 +debian-12`},
		{"server create web --flavor 100 --image 1359 --metadata kith-cluster=shop", 0, `^server-1\n$`},
		{"server list", 0, `server-1 +web +ACTIVE +10.0.0.1`},
		{"server list --json", 0, `"kith-cluster":"shop"`},
		{"server delete server-1", 0, `^$`},
		{"server delete server-1", 1, `^kith-openstack: delete server server-1: 404 Not Found: server could not be found. \(request req-\d+\)\n$`},
		{"server create web", 2, `required flag`},
		{"volume create data --size 10", 0, `^volume-2\n$`},
		{"volume list", 0, `volume-2 +data +available +10 GiB`},
		{"volume delete volume-2", 0, `^$`},
		{"container create reports", 0, `^$`},
		{"container list", 0, `reports`},
		{"object upload report.txt reports --header X-Object-Meta-Color:red", 0, `^$`},
		{"object upload report.txt reports/2026/", 0, `^$`},
		{"object upload - reports/input", 0, `^$`},
		{"object download reports/input -", 0, `^standard input$`},
		{"object copy reports/report.txt reports/copy.txt", 0, `^$`},
		{"object list reports", 0, `(?s)2026/report.txt .*copy.txt +12 +text/plain; charset=utf-8 .*input .*report.txt`},
		{"object list reports/2026", 0, `^NAME.*\n2026/report.txt .*\n$`},
		{"object download reports/copy.txt", 0, `^$`},
		{"object download reports/absent", 1, `404 Not Found`},
		{"object download reports", 2, `want CONTAINER/NAME`},
		{"object delete reports/copy.txt reports/report.txt reports/input reports/2026/report.txt", 0, `^$`},
		{"cdn enable reports --ttl 1h", 0, `^http://reports.cdn.test\n$`},
		{"cdn list", 0, `reports +true +1h0m0s`},
		{"cdn disable reports", 0, `^$`},
		{"container delete reports", 0, `^$`},
	}
	for _, test := range tests {
		var output strings.Builder
		code := run(t.Context(), strings.Fields(test.args), strings.NewReader("standard input"), &output, &output)
		if code != test.code || !regexp.MustCompile(test.want).MatchString(output.String()) {
			t.Errorf("%s: exit code %d, output:\n%s\nwant %d and %s", test.args, code, output.String(), test.code, test.want)
		}
	}
	if got, err := os.ReadFile("copy.txt"); err != nil || string(got) != "All is well." {
		t.Errorf("the downloaded file has %q, %v", got, err)
	}
	if files, _ := filepath.Glob(".*.*"); len(files) > 0 {
		t.Errorf("temporary files: %q", files)
	}
}

// TestSecretsStayHidden gives a secret in wrong places of the command line and the environment.
func TestSecretsStayHidden(t *testing.T) {
	cloud := cloudtest.New()
	cloud.Serve(t)
	t.Setenv("OS_CLOUD", "")
	for name, value := range cloud.Environment() {
		t.Setenv(name, value)
	}
	t.Setenv("KITH_TOKEN_FILE", "hunter2")

	for _, args := range [][]string{
		{"server", "list", "-phunter2"},
		{"server", "list", "--os-password=hunter2"},
		{"server", "list", "---password=hunter2"},
		{"server", "list", "--cloud", "hunter2"},
		{"server", "list", "https://alice:hunter2@cloud.test"},
		{"server", "create", "web", "--flavor", "1", "--metadata", "password:hunter2"},
		{"container", "create", "c", "--header", "X-Container-Meta-Temp-URL-Key hunter2"},
		{"container", "create", "c", "--header", "X-Container-Meta-Temp-URL-Key=hunter2:x"},
		{"cluster", "backup", "shop", "backups"},
	} {
		var output strings.Builder
		if code := run(t.Context(), args, nil, &output, &output); code == 0 || strings.Contains(output.String(), "hunter2") {
			t.Errorf("%q: exit code %d, output:\n%s", args, code, &output)
		}
	}
}
