package docs

import (
	"context"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/notify"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/wait"
)

const operationsPage = root + "/docs/operations.md"

var update = flag.Bool("docs.update", false, "replace the output of commands in docs/operations.md by what they print now")

// forAgents applies the page's table for agents.
var forAgents = strings.NewReplacer(
	"/etc/peers.json", "/etc/kith/peers.json",
	"/etc/shop.key", "/etc/kith/key",
	":/etc/\n", ":/etc/kith/\n",
	"sudo -u shop ", "",
	"shop", "kith",
)

// forShop turns the output of agents into that of the page's program.
var forShop = strings.NewReplacer(
	"/etc/kith/peers.json", "/etc/peers.json",
	"/etc/kith/key", "/etc/shop.key",
	"/var/lib/kith", "/var/lib/shop",
)

// TestOperations runs the blocks marked "console" of docs/operations.md with agents: their first start, and
// then the others in order. It runs each command on the machine that the prompt names, and compares what
// it prints. Numbers and IDs may differ, and "…" stands for any output of a command that succeeds.
// tests/install runs the page with its own program, under systemd.
func TestOperations(t *testing.T) {
	long.Test(t)
	text := readFile(t, operationsPage)
	startAt, joinAt := strings.Index(text, "### First start"), strings.Index(text, "### Join without an edit")
	if startAt < 0 || joinAt < startAt {
		t.Fatal("the page does not end with the sections for agents")
	}

	site, unchanged := newSite(t), strings.NewReplacer()
	firstStart := site.follow(t, text[startAt:joinAt], unchanged)
	tasks := site.follow(t, text[:startAt], forShop)
	join := site.follow(t, text[joinAt:], unchanged)

	if !*update {
		return
	}
	if err := os.WriteFile(operationsPage, []byte(tasks+firstStart+join), 0o644); err != nil {
		t.Fatal(err)
	}
}

// TestRollOutBesideFailures follows the page's roll-out while a machine and the list's server are down.
func TestRollOutBesideFailures(t *testing.T) {
	long.Test(t)
	text, site, unchanged := readFile(t, operationsPage), newSite(t), strings.NewReplacer()
	alpha, charlie := site.machines["alpha"], site.machines["charlie"]

	server := httptest.NewServer(http.FileServer(http.Dir(filepath.Join(alpha.dir, "etc/kith"))))
	defer server.Close()
	site.listURL = server.URL + "/peers.json"

	// The commands write the file that the server serves. The agents take the list from the server.
	site.follow(t, section(t, text, "First start"), unchanged)

	server.Close()
	charlie.agent.Kill()
	site.follow(t, section(t, text, "Upgrade"), unchanged)

	alpha.do(t, "kith set motd hello", omitted)
	wait.Until(t, "kith status fails for both reasons", func() bool {
		out, err := alpha.run(t, "kith status --json")
		return err != nil && strings.Contains(out, "peer-missing") && strings.Contains(out, "peers-server-fails")
	})
}

// section returns the text between a heading and the next one.
func section(t *testing.T, text, heading string) string {
	t.Helper()
	_, rest, found := strings.Cut(text, "# "+heading+"\n")
	if !found {
		t.Fatalf("there is no heading %q", heading)
	}
	rest, _, _ = strings.Cut(rest, "\n#")
	return rest
}

// site is a number of machines, which are directories of this one.
type site struct {
	dir, kith string
	port      int    // stands for port 6000
	listURL   string // the agents' $PEERS_SYNC_URL
	machines  map[string]*machine
}

type machine struct {
	*site
	name, dir string
	api       string // host:port
	agent     *log   // nil unless it runs
}

func newSite(t *testing.T) *site {
	s := &site{dir: t.TempDir(), port: int(ports.Reserve(t)), machines: make(map[string]*machine)}
	s.kith = filepath.Join(s.dir, "bin", "kith")
	run(t, root, nil, "go", "build", "-o", s.kith, "./cmd/kith")
	if err := os.Symlink("/bin/cp", filepath.Join(s.dir, "bin", "scp")); err != nil {
		t.Fatal(err)
	}
	for i, name := range []string{"alpha", "bravo", "charlie", "delta", "echo"} {
		s.add(t, name, i+1)
	}
	return s
}

// add adds the machine with this name and number.
func (s *site) add(t *testing.T, name string, i int) {
	m := &machine{site: s, name: name, dir: filepath.Join(s.dir, name), api: fmt.Sprintf("127.0.2.%d:%d", i, s.port)}
	ln, err := net.Listen("tcp", m.api)
	if err != nil {
		t.Skip("this system has only one address on the loopback interface: ", err)
	}
	ln.Close()
	for _, dir := range []string{"etc/kith", "var/lib/kith", "root"} {
		if err := os.MkdirAll(filepath.Join(m.dir, dir), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink("../etc/kith", filepath.Join(m.dir, "root/.kith")); err != nil {
		t.Fatal(err)
	}
	s.machines[name] = m
}

// follow runs a part of the page, and returns it with the present output, to which it applies shown.
func (s *site) follow(t *testing.T, text string, shown *strings.Replacer) string {
	return regexp.MustCompile("(?ms)^```console\n.*?^```$").ReplaceAllStringFunc(text, func(block string) string {
		body := strings.TrimSuffix(strings.TrimPrefix(block, "```console\n"), "```")
		return "```console\n" + s.session(t, body, shown) + "```"
	})
}

// session is follow for the body of one block.
func (s *site) session(t *testing.T, block string, shown *strings.Replacer) string {
	var out strings.Builder
	prompt := regexp.MustCompile(`(?m)^(\w+)\$ (.*\n)`)
	commands := prompt.FindAllStringSubmatchIndex(block, -1)
	for i, c := range commands {
		end := len(block)
		if i+1 < len(commands) {
			end = commands[i+1][0]
		}
		name, command, want := block[c[2]:c[3]], block[c[4]:c[5]], block[c[1]:end]
		got := s.machines[name].do(t, strings.TrimSpace(forAgents.Replace(command)), forAgents.Replace(want))
		out.WriteString(block[c[0]:c[1]] + shown.Replace(got))
	}
	return out.String()
}

// repeatable matches commands that may run several times. They are repeated until the cluster has settled.
var repeatable = regexp.MustCompile(`^kith (nodes|status|get|peers explain)\b`)

// listCopy matches a copy of the peers file to a machine. The page says to omit it for running agents.
var listCopy = regexp.MustCompile(`^scp /etc/kith/peers\.json (\w+):`)

// omitted stands for the output of a command in the page.
const omitted = "…\n"

// do runs a command and fails the test unless it prints what is wanted.
func (m *machine) do(t *testing.T, command, want string) string {
	t.Helper()
	if verb, ok := strings.CutSuffix(command, " kith"); ok && strings.HasPrefix(verb, "systemctl ") {
		m.systemctl(t, strings.TrimPrefix(verb, "systemctl "))
		return ""
	}
	if to := listCopy.FindStringSubmatch(command); to != nil && m.machines[to[1]].agent != nil {
		return ""
	}
	if args, ok := strings.CutSuffix(command, " &"); ok {
		m.agent = start(t, m.dir, m.environment(), "sh", "-c", "exec "+m.translate(args)+m.flags())
		return ""
	}
	if *update && repeatable.MatchString(command) {
		time.Sleep(4 * time.Second)
	}

	if want == omitted {
		if got, err := m.run(t, command); err != nil || got == "" {
			t.Fatalf("%s$ %s\nmust succeed and print something, but prints (%v)\n%s", m.name, command, err, got)
		}
		return omitted
	}

	repeat := repeatable.MatchString(command)
	var got string
	var err error
	var matches bool
	wait.Within(wait.Patience, func() bool {
		got, err = m.run(t, command)
		matches = *update || masked(got) == masked(want) && (err == nil || repeat)
		return matches || !repeat
	})

	if !matches {
		t.Fatalf("%s$ %s\nprints (%v)\n%s\nand according to the document\n%s\nIf that is right, update the document with -docs.update.", m.name, command, err, got, want)
	}
	return got
}

// run runs a command once, and returns its output as the document would show it.
func (m *machine) run(t *testing.T, command string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), wait.Patience) // a loop may never end
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", m.translate(command))
	cmd.Dir, cmd.Env = filepath.Join(m.dir, "root"), append(os.Environ(), m.environment()...)

	text, err := cmd.CombinedOutput()
	return m.restore(string(text)), err
}

// systemctl does what systemd does with examples/deploy/kith.service.
func (m *machine) systemctl(t *testing.T, verb string) {
	t.Helper()
	if verb != "start" && verb != "enable --now" {
		m.agent.Signal(os.Interrupt)
		m.agent.Wait()
		m.agent = nil
	}
	if verb != "stop" && verb != "disable --now" {
		systemd := notify.Listen(t)
		env := append(m.environment(), "PEERS_SYNC_URL="+m.listURL, systemd.Env())
		m.agent = start(t, filepath.Join(m.dir, "root"), env, "sh", "-c", "exec "+m.translate(unitCommand(t))+m.flags())
		systemd.Await(t, "READY=1")
	}
}

// flags are needed because all machines have the name and the addresses of this one.
func (m *machine) flags() string { return " --name " + m.name + " --http " + m.api }

func (m *machine) environment() []string {
	return []string{"HOME=" + filepath.Join(m.dir, "root"), "PATH=" + filepath.Dir(m.kith) + ":" + os.Getenv("PATH"), "KITH_API=http://" + m.api,
		"PEERS_PATH=", "PEERS_SYNC_URL=", "KITH_KEY_FILE=", "STATE_DIRECTORY=" + filepath.Join(m.dir, "var/lib/kith")}
}

// translate replaces files and addresses of the documentation by those that exist here.
func (m *machine) translate(command string) string {
	command = regexp.MustCompile(`(\w+:)?/(etc|var/lib)/kith`).ReplaceAllStringFunc(command, func(path string) string {
		if host, path, remote := strings.Cut(path, ":"); remote {
			return filepath.Join(m.site.dir, host, path)
		}
		return m.dir + path
	})
	port, control := strconv.Itoa(m.port), strconv.Itoa(m.port+1000)
	return strings.NewReplacer("/usr/local/bin/", "", "10.0.0.", "127.0.1.", "6000", port, "7000", control).Replace(command)
}

// restore is the inverse of translate. It keeps the columns of tables aligned.
func (m *machine) restore(output string) string {
	output = strings.NewReplacer(m.dir+"/root/.kith", "/etc/kith", m.dir, "").Replace(output)
	address := regexp.MustCompile(`127\.0\.1\.(\d):(\d+)(  )?`)
	var lines []string
	for line := range strings.Lines(output) {
		lines = append(lines, address.ReplaceAllStringFunc(line, func(found string) string {
			parts := address.FindStringSubmatch(found)
			host, port := parts[1], "7000"
			if parts[2] == strconv.Itoa(m.port) || strings.Contains(line, "(pid ") {
				port = "6000"
			}
			documented := "10.0.0." + host + ":" + port
			if parts[3] != "" {
				return fmt.Sprintf("%-*s", len(found), documented)
			}
			return documented
		}))
	}
	if output != "" && !strings.HasSuffix(output, "\n") {
		lines = append(lines, "\n")
	}
	return strings.Join(lines, "")
}

// masked removes from a text what differs between two runs.
func masked(text string) string {
	text = strings.ReplaceAll(text, "voter, leader", "voter")
	text = strings.ReplaceAll(text, "-dev", "") // of the version
	text = regexp.MustCompile(`[0-9a-f]{32}`).ReplaceAllString(text, "ID")
	text = regexp.MustCompile(`([0-9][0-9.TZ:-]*( ?(µs|ms|[smhB]|[KMG]iB))*)+`).ReplaceAllString(text, "N")
	return strings.Join(strings.Fields(text), " ")
}
