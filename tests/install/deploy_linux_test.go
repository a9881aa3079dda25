package install

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/wait"
)

var (
	replicaNames = []string{"alpha", "bravo", "charlie"}

	savedFile      = regexp.MustCompile("(?s)as `([\\w.]+)`:\n\n```\\w+\n(.*?)```")
	consoleBlock   = regexp.MustCompile("(?s)```console\n.*?```")
	consoleCommand = regexp.MustCompile(`(?m)^(\w+)\$ (.*)$`)
	copyCommand    = regexp.MustCompile(`^scp (.*) (?:root@)?(\w+):(\S*)$`)
)

// TestDeployGuide follows docs/deploy.md on machines with a real systemd, once for each way to list
// the replicas. It then follows docs/operations.md, and installs examples/orders.
func TestDeployGuide(t *testing.T) {
	long.Test(t)
	need.Program(t, "curl", "curl")
	guide, files := buildGuide(t)
	operations := strings.ReplaceAll(readFile(t, checkout(t), "docs/operations.md"),
		"sudo -u shop", "setpriv --reuid shop --regid shop --clear-groups") // the systems have no sudo

	newShell(t, checkout(t), "CGO_ENABLED=0").run("go", "build", "-o", files, "./examples/orders")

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
			s.follow(guide, "4. Start")
			s.checkCluster()
			s.follow(guide, "5. Roll out a release")
			s.machines["charlie"].run("curl -sf localhost:2034/readyz")

			if name == "file" {
				s.addAndRemove(guide, operations)
			}
			for _, section := range []string{"Replace a machine", "Upgrade", "Back up", "Restore", "The majority is lost"} {
				s.follow(operations, section)
				s.checkCluster()
			}

			s.do(s.machines["laptop"], "scp orders root@alpha:")
			s.machines["alpha"].run("install orders /usr/local/bin/shop; systemctl restart shop")
			s.checkCluster()

			if name == "file" {
				for range 3 {
					s.follow(operations, "Change the key")
				}
				s.moveBravo(operations)
				s.replaceUnderNewName(operations)
			}
		})
	}
}

// buildGuide returns the text of docs/deploy.md, and a directory with its files and programs.
func buildGuide(t *testing.T) (guide, files string) {
	guide = strings.ReplaceAll(readFile(t, checkout(t), "docs/deploy.md"), "https://config.example.org", "http://10.1.0.254")
	files = t.TempDir()
	saveFiles(t, guide, files)

	sh := newShell(t, checkout(t), "CGO_ENABLED=0")
	sh.run("go", "build", "-o", filepath.Join(files, "shop"), filepath.Join(files, "main.go"))
	sh.run("go", "build", "-o", filepath.Join(files, "kith"), "./cmd/kith")
	sh.run("go", "build", "-o", filepath.Join(files, "lists"), "./tests/install/testdata/shop")
	return guide, files
}

// saveFiles writes each code block that follows "as `NAME`:" to dir/NAME.
func saveFiles(t *testing.T, page, dir string) {
	for _, m := range savedFile.FindAllStringSubmatch(page, -1) {
		must(t, os.WriteFile(filepath.Join(dir, m[1]), []byte(m[2]), 0o600))
	}
}

// site is a laptop and three machines in one network. The laptop also serves the list.
type site struct {
	t        *testing.T
	machines map[string]system
}

// prepareMachine begins the first script of each system of a site.
const prepareMachine = `ip address del 10.0.0.1/32 dev lo; mkdir -p /usr/local/bin /etc/systemd/system; `

// newSite gives the laptop all files of a directory.
func newSite(t *testing.T, files string) site {
	laptop := bootSystem(t)
	s := site{t, map[string]system{"laptop": laptop}}

	entries, err := os.ReadDir(files)
	must(t, err)
	for _, entry := range entries {
		laptop.upload(filepath.Join(files, entry.Name()), entry.Name())
	}

	laptop.run(prepareMachine + `install kith lists /usr/local/bin
		ip link add lan up type bridge; ip address add 10.1.0.254/8 dev lan
		systemd-run /usr/local/bin/lists /root`)

	for i, name := range replicaNames {
		s.addMachine(name, i+1)
	}
	return s
}

// addMachine boots a machine at 10.0.0.host.
func (s site) addMachine(name string, host int) {
	m := bootSystem(s.t)
	s.machines[name] = m
	newShell(s.t, s.t.TempDir()).run("nsenter", "--target", s.machines["laptop"].pid, "--net",
		"ip", "link", "add", "name", name, "up", "master", "lan", "type", "veth", "peer", "name", "eth0", "netns", m.pid)
	m.run(prepareMachine + fmt.Sprintf("hostname %s; ip address add 10.0.0.%d/8 dev eth0; ip link set eth0 up", name, host))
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
			// Like scp, this keeps the owner and mode of a file that exists.
			target := s.machines[copied[2]].hostPath(copied[3] + filepath.Base(file))
			must(s.t, os.WriteFile(target, []byte(readFile(s.t, m.hostPath(file))), 0o644))
		}
	case strings.HasPrefix(command, "kith get "), strings.HasPrefix(command, "kith peers explain"):
		m.await(command)
	default:
		m.run(fmt.Sprintf("timeout %.0f sh -e <<'END'\n%s\nEND", wait.Patience.Seconds(), command))
	}
}

// checkCluster waits until all replicas are healthy, and have the key that the pages write.
func (s site) checkCluster() {
	s.t.Helper()
	for _, name := range replicaNames {
		s.machines[name].await(`kith status && test "$(kith get motd)" = "good morning"`)
	}
}

// addAndRemove sets delta up as the guide does with the other machines, adds it, and removes it.
func (s site) addAndRemove(guide, operations string) {
	s.addMachine("delta", 4)
	forDelta := strings.NewReplacer("laptop$ kith keygen", "", "root@alpha", "root@delta", "each$", "delta$")
	s.follow(forDelta.Replace(guide), "2. Install it")

	s.follow(operations, "Add a machine")
	s.machines["delta"].await("kith get motd")
	s.checkCluster()

	s.follow(operations, "Remove a machine")
	s.checkCluster()
}

// moveBravo gives bravo the address of the page's example.
func (s site) moveBravo(operations string) {
	s.machines["bravo"].run("systemctl stop shop; ip address flush dev eth0; ip address add 10.0.0.6/8 dev eth0")
	s.follow(operations, "Move a node to another address")
	s.checkCluster()
}

// replaceUnderNewName empties charlie, and gives it the name and address of the page's example.
func (s site) replaceUnderNewName(operations string) {
	alpha, charlie := s.machines["alpha"], s.machines["charlie"]
	charlie.run(`systemctl stop shop; rm -r /var/lib/shop; hostname foxtrot
		ip address flush dev eth0; ip address add 10.0.0.8/8 dev eth0`)

	s.do(alpha, regexp.MustCompile("kith peers replace [^`]+").FindString(operations))
	charlie.upload(alpha.hostPath("/etc/peers.json"), "peers.json")
	charlie.run("install -m 644 peers.json /etc; systemctl start shop")

	s.checkCluster()
	alpha.await("kith peers explain | grep 'foxtrot.*voter'")
}
