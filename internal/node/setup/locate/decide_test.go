package locate

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/raft/statedir"
)

func TestSetups(t *testing.T) {
	text, err := os.ReadFile("testdata/setups")
	if err != nil {
		t.Fatal(err)
	}

	for _, setup := range strings.Split(strings.ReplaceAll(string(text), "\r", ""), "\n== ")[1:] {
		lines := strings.Split(strings.TrimSpace(setup), "\n")
		t.Run(lines[0], func(t *testing.T) {
			m := newMachine()
			for i, step := range lines[1:] {
				if strings.HasPrefix(step, "\t") {
					continue
				}
				if got := m.do(step); got != "" && "\t"+got != lines[i+2] {
					t.Errorf("step %d, %s:\n got\t%s\nwant%s", i+1, step, got, lines[i+2])
				}

				// A node must decide the same with the files that it has left.
				if strings.HasPrefix(step, "start") {
					want := strings.NewReplacer("new:", "kept:", " warns", "", " notes", "").Replace(lines[i+2][1:])
					if got := m.do(step); got != want {
						t.Errorf("step %d again, %s:\n got %s\nwant %s", i+1, step, got, want)
					}
				}
			}
		})
	}
}

// service is the configuration of a node, which an operator changes between its starts.
type service struct {
	label, key, place, url, state, dir string
	host                               int
}

// deploy writes the files of the service, and returns the settings of its start.
func (s service) deploy(m *machine) (settings []string) {
	list := strings.TrimPrefix(fmt.Sprintf("%s/%d:6000", s.label, s.host), "/")
	m.do(fmt.Sprint("address 10.9.0.", s.host))
	m.do("server /list " + list)

	clear(m.keys)
	if s.place != "" {
		m.do(fmt.Sprintf("file %s/peers.json %s", s.place, list))
	}
	if s.key != "" {
		m.do("key /srv/secret " + s.key)
		settings = append(settings, "keyfile=/srv/secret")
	}

	for name, value := range map[string]string{"url": s.url, "state": s.state, "dir": s.dir} {
		if value != "" {
			settings = append(settings, name+"="+value)
		}
	}
	return append(settings, "insecure")
}

// Whatever changes between two starts, a node that keeps its port uses its state, stops, or warns
// because the operator has configured a directory.
func TestNeverEmptyBesideState(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		pick := func(values ...string) string { return rapid.SampledFrom(values).Draw(t, "value") }
		m, s := newMachine(), service{place: "/etc/kith", host: 1}
		faults := []string{"", "", "", "rm", "chown", "junk", "down", "older release"}
		changes := []func(){
			func() { s.label = pick("", "shop", "eu") },
			func() { s.key = pick("", "k1", "k2") },
			func() { s.url = pick("", "/list", "/list?s=1", "/list?s=2") },
			func() { s.host = 12 - s.host },
			func() { m.Hostname = pick("box", "alpha", "other") },
			func() {
				if s.place != "" {
					m.do("rm " + s.place + "/peers.json")
				}
				s.place = pick("", "/srv", "/home/u/.kith", "/home/u/.fluidfs", "/etc/kith", "/etc/fluidfs", "/etc")
			},
		}

		for _, change := range changes {
			change()
		}
		first := m.start(s.deploy(m))
		if first.err != nil {
			return // it has neither a file nor a server
		}

		for range rapid.IntRange(1, 8).Draw(t, "starts") {
			for range rapid.IntRange(1, 3).Draw(t, "changes") {
				changes[rapid.IntRange(0, len(changes)-1).Draw(t, "change")]()
			}
			s.state, s.dir = pick("", "", "", "", "/srv/state"), pick("", "", "", "", "/srv/data")
			settings := s.deploy(m)
			injure(m, s, pick(faults...))

			switch o := m.start(settings); {
			case o.err != nil, o.Dir.Path == first.Dir.Path:
			case s.state+s.dir == "":
				t.Fatalf("%+v starts with %q, and its state is in %s", s, o.Dir.Path, first.Dir.Path)
			case o.LeftBehind.Dir != first.Dir.Path:
				t.Fatalf("%+v starts in %q without a warning", s, o.Dir.Path)
			default:
				delete(m.runs, o.Dir.Path) // the operator heeds the warning
			}
		}
	})
}

func injure(m *machine, s service, fault string) {
	switch path := s.place + "/peers.json"; {
	case fault == "down":
		m.do("server /list down")
	case fault == "older release":
		for dir, run := range m.runs {
			if run.Peers != abs("/etc/peers.json") { // it would not have found that
				run.Record = statedir.Record{}
				m.runs[dir] = run
			}
		}
	case s.place == "" || fault == "":
	case fault == "junk":
		m.do("file " + path + " junk")
	default:
		m.do(fault + " " + path)
	}
}

func TestErrorNamesBothChoices(t *testing.T) {
	m := newMachine()
	for _, step := range []string{"file /srv/peers.json shop/1:6000", "start insecure", "rm /srv/peers.json", "file /srv/2/peers.json eu/1:6000"} {
		m.do(step)
	}

	err := m.start([]string{"insecure", "cwd=/srv/2"}).err
	for _, want := range []string{`the label "shop" and the missing peers file`, "--dir", "mv ", "shop.alpha.old"} {
		if !errors.Is(err, ErrUnclear) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: want %q", err, want)
		}
	}
	if err := m.start([]string{"insecure", "cwd=/srv/2", "dir=/var/lib/kith/shop/alpha"}).err; !errors.Is(err, ErrOtherCluster) {
		t.Errorf("with the directory: %v", err)
	}
}

func TestJoinerWithOtherLabel(t *testing.T) {
	m := newMachine()
	m.do("key /etc/kith/key k1")
	hasJoined := func(label string) string {
		dir := abs("/var/lib/kith/" + label + "/alpha")
		owner := statedir.Node{Cluster: label, Key: fingerprint(m.names["k1"]), Name: "alpha", Address: "10.9.0.1:7000"}
		m.runs[dir] = Run{Node: owner, Base: peerlist.Base{Read: parseList("1:6000")}, ClusterID: "id"}
		return dir
	}
	decide := func(joins bool) (Decision, error) {
		f := m.survey([]string{"cluster=test"})
		f.Name, f.Joins = "alpha", joins
		return Decide(f)
	}

	hasJoined("dev")
	for _, joins := range []bool{false, true} {
		if _, err := decide(joins); !errors.Is(err, ErrUnclear) || !strings.Contains(err.Error(), abs("/var/lib/kith/test/alpha")) {
			t.Errorf("with a contact %t: %v", joins, err)
		}
	}

	dir := hasJoined("test")
	if d, err := decide(true); err != nil || d.Former.Dir != dir {
		t.Errorf("with state of both labels: directory %q, error %v", d.Former.Dir, err)
	}
}

// A node that joins, or has joined, leaves /etc/peers.json to the service that follows it.
func TestJoinerBesideFileInEtc(t *testing.T) {
	m := newMachine()
	for _, step := range []string{"file /etc/peers.json shop/1:6000", "key /etc/key k1", "start", "key /home/u/.kith/key k2"} {
		m.do(step)
	}

	f := m.survey(nil)
	f.Joins = true
	if d, err := Decide(f); err != nil || d.Ask != AskMember {
		t.Errorf("with a contact: file %q, error %v", d.File.Path, err)
	}

	dir, list := abs("/var/lib/kith/web/alpha"), parseList("web/1:6100")
	owner := statedir.Node{Cluster: "web", Key: fingerprint(m.names["k2"]), Name: "alpha"}
	m.runs[dir] = Run{Node: owner, Base: peerlist.Base{Read: list}, ClusterID: "id"}
	if o := m.start(nil); o.err != nil || o.Dir.Path != dir {
		t.Errorf("without a contact: directory %q, error %v", o.Dir.Path, o.err)
	}
}

func TestErrorWithoutList(t *testing.T) {
	order := regexp.MustCompile(`(?s)^[^\n]*(\n[^\n]*)? /etc/peers\.json.*PEERS_SYNC_URL.*KITH_STANDALONE=1`)
	for _, settings := range []string{"", "dir=/srv/data", "path=/srv/none.json", "cluster=shop"} {
		err := newMachine().start(strings.Fields(settings)).err
		if !errors.Is(err, ErrNoPeers) || !errors.Is(err, fs.ErrNotExist) || !order.MatchString(err.Error()) {
			t.Errorf("%q: %v", settings, err)
		}
	}
}

// A refusal names the setting with which the node continues as the same member, with the same key.
func TestRefusalsNameTheSetting(t *testing.T) {
	for name, tt := range map[string]struct{ before, start, want, remedy string }{
		"a stray key":          {"server /a 1:6000;start url=/a;key /home/u/.kith/key k2", "url=/a", "KITH_KEY_FILE=", "keyfile=/etc/kith/key"},
		"an unreadable key":    {"server /a 1:6000;start url=/a;hide /home/u/.kith/key", "url=/a", "KITH_KEY_FILE=", "keyfile=/etc/kith/key"},
		"the key is not found": {"file /etc/kith/peers.json 1:6000;start;file /srv/own.json 1:6000", "path=/srv/own.json dir=/var/lib/kith/kith/alpha insecure", "KITH_KEY_FILE=", "keyfile=/etc/kith/key"},
		"a stray file":         {"file /etc/kith/peers.json shop/1:6000;start;file /srv/peers.json web/1:6100", "insecure", "PEERS_PATH=", "path=/etc/kith/peers.json"},
		"another label":        {"file /etc/kith/peers.json shop/1:6000;start;file /etc/kith/peers.json eu/1:6000", "", "Config.Dir", "dir=/var/lib/kith/shop/alpha"},
	} {
		m := newMachine()
		for step := range strings.SplitSeq("key /etc/kith/key k1;"+tt.before, ";") {
			m.do(step)
		}

		_, path, _ := strings.Cut(tt.remedy, "=")
		if err := m.start(strings.Fields(tt.start)).err; err == nil || !strings.Contains(err.Error(), tt.want) || !strings.Contains(err.Error(), abs(path)) {
			t.Errorf("%s: got %v, want %s and %s", name, err, tt.want, path)
		}
		if o := m.start(strings.Fields(tt.start + " " + tt.remedy)); o.err != nil || !o.kept || o.Key.Key != m.names["k1"] {
			t.Errorf("%s: the remedy gives %q, error %v", name, m.describe(o), o.err)
		}
	}
}

// A developer's programs use one port of the loopback interface in turn, without keys.
func TestProgramsTakeTurnsOnLoopback(t *testing.T) {
	m, list := newMachine(), parseList("1:6000")
	list.Peers[0].IPAddr = "127.0.0.1"
	m.write(abs("/srv/peers.json"), list)
	former := m.start([]string{"insecure"}).Dir.Path

	for _, label := range []string{"shop", "web"} {
		f := m.survey([]string{"cluster=" + label})
		f.Peers = list

		d, err := Decide(f)
		if err != nil || d.DirErr != nil || d.Dir.Path != abs("/var/lib/kith/"+label+"/alpha") || d.LeftBehind.Dir != former {
			t.Fatalf("%s: directory %q, warns of %q, errors %v and %v", label, d.Dir.Path, d.LeftBehind.Dir, err, d.DirErr)
		}
		m.runs[d.Dir.Path] = Run{Node: d.Owner, ClusterID: "id"}
	}
}

func TestEntry(t *testing.T) {
	at := func(host string) []netip.Addr { return []netip.Addr{netip.MustParseAddr("10.9.0." + host)} }

	for name, tt := range map[string]struct {
		id   Identity
		want string
	}{
		"address":                   {Identity{Hostname: "alpha", Addresses: at("2")}, "bravo"},
		"name":                      {Identity{Name: "alpha", Addresses: at("2")}, "alpha"},
		"PID":                       {Identity{PID: 1, Addresses: at("2")}, "alpha"},
		"advertised address":        {Identity{Advertise: "10.9.0.1", Addresses: at("2")}, "alpha"},
		"host name":                 {Identity{Hostname: "first", Addresses: at("2")}, "alpha"},
		"host called like a peer":   {Identity{Hostname: "bravo", Addresses: at("9")}, "bravo"},
		"name and PID of two peers": {Identity{Name: "alpha", PID: 2}, ""},
		"two addresses":             {Identity{Hostname: "bravo", Addresses: slices.Concat(at("1"), at("2"))}, ""},
		"not listed":                {Identity{Hostname: "box", Addresses: at("9")}, ""},
	} {
		list := parseList("1:6000")
		list.Peers[0].Hostname = "first"

		d, err := Decide(Facts{Identity: tt.id, Peers: list})
		if tt.want == "" && !errors.Is(err, ErrNoMatchingPeer) || tt.want != "" && (err != nil || d.Self.Name != tt.want) {
			t.Errorf("%s: %v, error %v, want %q", name, d.Self, err, tt.want)
		}
	}
}

func TestOtherCluster(t *testing.T) {
	for pair, want := range map[string]bool{
		"1:6000 1:6000":          false,
		"1:6000 2:6000":          false,
		"shop/1:6000 eu/1:6000":  false,
		"1:6000 11:6000":         false,
		"1:6000 11:6100":         false,
		"1:6000 1:6100":          true,
		"shop/1:6000 11:6000":    true,
		"shop/1:6000 eu/11:6000": true,
	} {
		a, b, _ := strings.Cut(pair, " ")
		if got, back := OtherCluster(parseList(a), parseList(b)), OtherCluster(parseList(b), parseList(a)); got != want || back != want {
			t.Errorf("%s: %v and %v, want %v", pair, got, back, want)
		}
	}
}

func TestCommandFindsCopy(t *testing.T) {
	m := newMachine()
	for _, step := range []string{"key /etc/kith/key k1", "server /a 1:6000", "server /b 1:6100"} {
		m.do(step)
	}
	first := m.start([]string{"url=/a"}).Copy.Path

	l := m.survey(nil).local([]string{first})
	if l.List.Path != first || l.ListErr != nil || l.File.Path != "" || l.Key.Path != abs("/etc/kith/key") {
		t.Errorf("beside one node: %+v", l)
	}

	copies := []string{first, m.start([]string{"url=/b", "cluster=mail", "dir=/srv/data"}).Copy.Path}
	if l := m.survey(nil).local(copies); l.ListErr == nil || !strings.Contains(l.ListErr.Error(), first) {
		t.Errorf("beside two clusters: %+v", l)
	}
	if l := m.survey([]string{"url=/a"}).local(copies); l.List.Path != first {
		t.Errorf("with the URL: %+v", l)
	}
}
