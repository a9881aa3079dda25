package install

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
)

var (
	replicaNames = []string{"alpha", "bravo", "charlie"}

	savedFile      = regexp.MustCompile("(?s)as `([\\w.]+)`:\n\n```\\w+\n(.*?)```")
	consoleBlock   = regexp.MustCompile("(?s)```console\n.*?```")
	consoleCommand = regexp.MustCompile(`(?m)^(\w+)\$ (.*)$`)
	copyCommand    = regexp.MustCompile(`^scp (.*) root@(\w+):$`)
)

// TestDeployGuide follows docs/deploy.md on machines with a real systemd, once for each way to list
// the replicas. It then follows parts of docs/operations.md, as that page says for such a service.
func TestDeployGuide(t *testing.T) {
	long.Test(t)
	guide := strings.ReplaceAll(readFile(t, checkout(t), "docs/deploy.md"), "https://config.example.org", "http://10.1.0.254")
	operations := strings.NewReplacer(
		"start kith\n", "start shop\n",
		"stop kith\n", "stop shop\n",
		"/var/lib/kith", "/var/lib/shop",
		"$ kith recover", "$ setpriv --reuid shop --regid shop --clear-groups kith recover", // the systems have no sudo
	).Replace(readFile(t, checkout(t), "docs/operations.md"))

	files := t.TempDir()
	for _, m := range savedFile.FindAllStringSubmatch(guide, -1) {
		must(t, os.WriteFile(filepath.Join(files, m[1]), []byte(m[2]), 0o600))
	}
	sh := newShell(t, checkout(t), "CGO_ENABLED=0")
	sh.run("go", "build", "-o", filepath.Join(files, "shop"), filepath.Join(files, "main.go"))
	sh.run("go", "build", "-o", filepath.Join(files, "kith"), "./cmd/kith")
	sh.run("go", "build", "-o", filepath.Join(files, "lists"), "./tests/install/testdata/shop")

	for name, sections := range map[string][]string{
		"file":        {"A file in /etc"},
		"URL":         {"A URL"},
		"Expect":      {"No list"},
		"tie-breaker": {"A file in /etc", "Two replicas and a tie-breaker"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, files)
			s.follow(guide, "2. Install it")
			s.follow(guide, sections...)
			s.follow(guide, "4. Start", "5. Prevent a second cluster")
			s.checkCluster()

			for _, section := range []string{"Replace a machine", "Back up", "Restore", "The majority is lost"} {
				s.follow(operations, section)
				s.checkCluster()
			}
			if name == "file" {
				s.replaceUnderNewName(operations)
			}
		})
	}
}

// site is a laptop and three machines in one network. The laptop also serves the list.
type site struct {
	t        *testing.T
	machines map[string]system
}

// newSite gives the laptop all files of a directory.
func newSite(t *testing.T, files string) site {
	laptop := bootSystem(t)
	s := site{t, map[string]system{"laptop": laptop}}

	entries, err := os.ReadDir(files)
	must(t, err)
	for _, entry := range entries {
		laptop.upload(filepath.Join(files, entry.Name()), entry.Name())
	}

	const prepare = `ip address del 10.0.0.1/32 dev lo; mkdir -p /usr/local/bin /etc/systemd/system
		echo 'PATH=/usr/local/bin:$PATH' >.profile; `
	laptop.run(prepare + `install kith lists /usr/local/bin
		ip link add lan up type bridge; ip address add 10.1.0.254/8 dev lan
		systemd-run /usr/local/bin/lists /root`)

	for i, name := range replicaNames {
		m := bootSystem(t)
		s.machines[name] = m
		newShell(t, files).run("nsenter", "--target", laptop.pid, "--net",
			"ip", "link", "add", "name", name, "up", "master", "lan", "type", "veth", "peer", "name", "eth0", "netns", m.pid)
		m.run(prepare + fmt.Sprintf("hostname %s; ip address add 10.0.0.%d/8 dev eth0; ip link set eth0 up", name, i+1))
	}
	return s
}

// follow runs the commands below these headings of a page.
func (s site) follow(page string, headings ...string) {
	s.t.Helper()
	for _, heading := range headings {
		s.t.Log(heading)
		_, section, _ := strings.Cut(page, "# "+heading+"\n")
		section, _, _ = strings.Cut(section, "\n#")
		commands := consoleCommand.FindAllStringSubmatch(strings.Join(consoleBlock.FindAllString(section, -1), "\n"), -1)
		if commands == nil {
			s.t.Fatalf("there are no commands below %q", heading)
		}

		for _, m := range commands {
			names := []string{m[1]}
			if m[1] == "each" {
				names = replicaNames
			}
			for _, name := range names {
				s.do(s.machines[name], m[2])
			}
		}
	}
}

// do runs one command of a page. Those that only read may fail until the node has started.
func (s site) do(m system, command string) {
	s.t.Helper()
	switch copied := copyCommand.FindStringSubmatch(command); {
	case copied != nil:
		for file := range strings.FieldsSeq(copied[1]) {
			s.machines[copied[2]].upload(filepath.Join("/proc", m.pid, "root/root", file), file)
		}
	case strings.HasPrefix(command, "export "):
		m.run("echo " + command + " >>.profile")
	case strings.HasPrefix(command, "kith get "), command == "kith peers explain":
		m.await(". ./.profile; " + command)
	default:
		m.run(fmt.Sprintf(". ./.profile; timeout %.0f sh -e <<'END'\n%s\nEND", wait.Patience.Seconds(), command))
	}
}

// checkCluster waits until all replicas are healthy, and have the key that the pages write.
func (s site) checkCluster() {
	s.t.Helper()
	for _, name := range replicaNames {
		s.machines[name].await(`. ./.profile; kith status && test "$(kith get motd)" = "good morning"`)
	}
}

// replaceUnderNewName empties charlie, and gives it the name and address of the page's example.
func (s site) replaceUnderNewName(operations string) {
	alpha, charlie := s.machines["alpha"], s.machines["charlie"]
	charlie.run(`systemctl stop shop; rm -r /var/lib/shop; hostname foxtrot
		ip address flush dev eth0; ip address add 10.0.0.8/8 dev eth0`)

	s.do(alpha, regexp.MustCompile("kith peers replace [^`]+").FindString(operations)+" --file /etc/peers.json")
	charlie.upload(filepath.Join("/proc", alpha.pid, "root/etc/peers.json"), "peers.json")
	charlie.run("install -m 644 peers.json /etc; systemctl start shop")

	s.checkCluster()
	alpha.await(". ./.profile; kith peers explain | grep 'foxtrot.*voter'")
}
