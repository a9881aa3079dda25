package locate

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/peers"
)

// machine stands in for Survey, and for what a start does with a decision. testdata/setups explains
// its steps.
type machine struct {
	Identity
	files   map[string]File
	keys    map[string]Key
	runs    map[string]Run // by directory
	served  map[string]*peers.Peers
	names   map[string]clusterkey.Key
	cluster clusterkey.Key // of the members that an observer reaches
	now     time.Time
}

func newMachine() *machine {
	return &machine{
		Hostname: "box", Addresses: []netip.Addr{netip.MustParseAddr("10.9.0.1")},
		files:  map[string]File{},
		keys:   map[string]Key{},
		runs:   map[string]Run{},
		served: map[string]*peers.Peers{},
		names:  map[string]clusterkey.Key{"k1": clusterkey.New(), "k2": clusterkey.New()},
	}
}

// parseList returns the list for [LABEL/]HOST:PORT, nil for any other text.
func parseList(text string) *peers.Peers {
	list := new(peers.Peers)
	if label, rest, ok := strings.Cut(text, "/"); ok {
		list.Info, text = map[string]any{"cluster": label}, rest
	}

	var host int
	var port uint16
	if _, err := fmt.Sscanf(text, "%d:%d", &host, &port); err != nil {
		return nil
	}
	for i, name := range []string{"alpha", "bravo"} {
		list.Peers = append(list.Peers, &peers.Peer{PID: uint32(i + 1), Name: name, IPAddr: fmt.Sprint("10.9.0.", host+i), Port: port})
	}
	return list
}

func (m *machine) write(path string, list *peers.Peers) {
	m.now = m.now.Add(time.Second)
	file := File{List: list, Written: m.now}
	if list == nil {
		file.Err = errors.New("not JSON")
	}
	m.files[path] = file
}

// do takes a step, and returns the result if that is a start.
func (m *machine) do(step string) string {
	switch w := strings.Fields(step); w[0] {
	case "file":
		m.write(abs(w[1]), parseList(w[2]))
	case "key":
		m.keys[abs(w[1])] = Key{Path: abs(w[1]), Key: m.names[w[2]], IsKey: true}
	case "hide": // another user's key
		m.keys[abs(w[1])] = Key{Path: abs(w[1]), Err: fs.ErrPermission, IsKey: true}
	case "rm":
		delete(m.files, abs(w[1]))
	case "mv":
		move(m.files, w[1], w[2])
		move(m.keys, w[1], w[2])
		move(m.runs, w[1], w[2])
	case "chown":
		m.files[abs(w[1])] = File{Err: safefile.ErrOtherUser, Refused: true, Written: m.now}
	case "server":
		m.served[w[1]] = parseList(w[2])
	case "cluster":
		m.cluster = m.names[w[2]]
	case "address":
		m.Addresses = []netip.Addr{netip.MustParseAddr(w[1])}
	case "hostname":
		m.Hostname = w[1]
	case "start":
		return m.describe(m.start(w[1:]))
	default:
		panic("unknown step: " + step)
	}
	return ""
}

func move[T any](all map[string]T, from, to string) {
	for path, value := range maps.Clone(all) {
		if rest, ok := strings.CutPrefix(path, abs(from)); ok {
			delete(all, path)
			all[abs(to)+rest] = value
		}
	}
}

func (m *machine) survey(settings []string) Facts {
	set := make(map[string]string)
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		set[name] = cmp.Or(value, "true")
	}

	home := cmp.Or(set["home"], "/home/u")
	f := Facts{
		Identity:    m.Identity,
		Cluster:     set["cluster"],
		Dir:         abs(set["dir"]),
		Insecure:    set["insecure"] != "",
		Observer:    set["observer"] != "",
		Standalone:  set["standalone"] != "",
		Named:       abs(set["path"]),
		Default:     abs(cmp.Or(set["path"], home+"/.fluidfs/peers.json")),
		Missing:     fs.ErrNotExist,
		Files:       m.files,
		Keys:        m.keys,
		Parent:      abs(cmp.Or(set["state"], "/var/lib/kith")),
		ParentIsSet: set["state"] != "",
	}
	if set["url"] != "" {
		f.URL, f.APIKey = "http://server"+set["url"], "test"
	}
	if set["keyfile"] != "" {
		f.GivenKey = new(m.keys[abs(set["keyfile"])])
	}

	for _, dir := range []string{cmp.Or(set["cwd"], "/srv"), home + "/.kith", home + "/.fluidfs", "/etc/kith", "/etc/fluidfs"} {
		f.Standard = append(f.Standard, abs(filepath.Join(dir, fileName)))
	}
	if f.Etc, f.Places = abs("/etc/peers.json"), []string{f.Named}; f.Named == "" {
		f.Places, f.Last = f.Standard, f.Etc
	}
	if i := slices.IndexFunc(f.Places, m.has); i >= 0 {
		f.Found = f.Places[i]
	}

	m.addRuns(&f)
	return f
}

func (m *machine) has(path string) bool {
	_, exists := m.files[path]
	return exists
}

func (m *machine) addRuns(f *Facts) {
	if f.Observer {
		return
	}
	if _, ok := m.runs[f.Dir]; f.Dir != "" && !ok {
		f.Runs = append(f.Runs, Run{Dir: f.Dir})
	}

	defaults := []string{f.Parent, abs("/var/lib/kith"), abs("/home/u/.local/state/kith")}
	for _, dir := range slices.Sorted(maps.Keys(m.runs)) {
		run, parent := m.runs[dir], filepath.Dir(filepath.Dir(dir))
		run.Dir, run.Nested, run.FileGone = dir, true, run.Peers != "" && !m.has(run.Peers)

		switch {
		case dir == f.Dir, f.Dir == "" && parent == f.Parent:
			f.Runs = append(f.Runs, run)
		case slices.Contains(defaults, parent), slices.Contains(defaults, dir):
			f.Elsewhere = append(f.Elsewhere, run)
		}
	}
}

// ask does what a peers.Syncer does at a start.
func (m *machine) ask(f Facts) *Served {
	path, _, _ := strings.Cut(strings.TrimPrefix(f.URL, "http://server"), "?")
	answer := m.served[path]

	copies := f.Copies()
	if answer == nil {
		copies = f.StandIns()
	}
	newest := copies[0]
	for _, path := range copies {
		if m.files[path].List != nil && (m.files[newest].List == nil || m.files[path].Written.After(m.files[newest].Written)) {
			newest = path
		}
	}

	switch {
	case answer == nil:
		return &Served{List: m.files[newest].List, Err: errors.New("connection refused")}
	case m.files[newest].List == nil || !peerlist.Same(m.files[newest].List, answer):
		m.write(copies[0], answer)
	}
	return &Served{List: answer}
}

// outcome is the result of a start.
type outcome struct {
	Decision
	err  error
	kept bool // the directory had state
}

func (m *machine) start(settings []string) outcome {
	f := m.survey(settings)
	d, err := Decide(f)
	if err == nil && d.Ask == AskServer {
		f.Served = m.ask(f)
		d, err = Decide(f)
	}

	switch {
	case err != nil || d.DirErr != nil:
		return outcome{err: cmp.Or(err, d.DirErr)}
	case f.Observer && d.Key.Key != m.cluster:
		return outcome{err: errors.New("wrong key")}
	case f.Observer:
		return outcome{Decision: d}
	case d.Source != Standalone && d.Key.Key.IsZero() && !f.Insecure && !d.Self.IsLoopback():
		return outcome{err: errors.New("no key")}
	}

	_, kept := m.runs[d.Dir.Path]
	if d.Dir.Path != "" {
		m.runs[d.Dir.Path] = Run{Node: d.Owner, Base: peerlist.Base{Read: d.List, Agreed: d.Start}, ClusterID: "id"}
	}
	return outcome{Decision: d, kept: kept}
}

func (m *machine) describe(o outcome) string {
	key := "-"
	for name, k := range m.names {
		if k == o.Key.Key {
			key = name
		}
	}

	switch {
	case o.err != nil:
		return "fails"
	case o.Source == Standalone:
		return "standalone"
	case o.Self == nil:
		return "observer " + key
	}

	portable := func(path string) string { return filepath.ToSlash(path[len(filepath.VolumeName(path)):]) }
	state, file := "new:", portable(o.Explain()[0].Path)
	if o.kept {
		state = "kept:"
	}
	if strings.Contains(file, "peers-") {
		file = "private"
	}
	switch {
	case o.LeftBehind.Deliberate:
		file += " notes"
	case o.LeftBehind.Dir != "":
		file += " warns"
	}

	state += strings.TrimPrefix(portable(o.Dir.Path), "/var/lib/kith/")
	return fmt.Sprintf("%s %s %s %s %s", o.Self.Name, strings.TrimPrefix(o.Self.Endpoint(false), "10.9.0."), key, state, file)
}
