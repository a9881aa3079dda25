package health

import (
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/kithtype"
)

var (
	// The peers file of this machine is missing or invalid.
	peersFileUnusable = kind{"peers-file-unusable", problem, aboutPeersFile, 0}
	// The peers file of this machine has a doubtful entry.
	peersFileWarning = kind{"peers-file-warning", warning, aboutPeersFile, 0}
	// The peers file of this machine has an address that other machines may not reach, such as loopback.
	peersFileLocal = kind{"peers-file-local", notice, aboutPeersFile, 0}
	// The key file of this machine is missing or cannot be used.
	keyFileUnusable = kind{"key-file-unusable", problem, aboutKey, 0}
	// The node of this machine does not run.
	nodeStopped = kind{"node-stopped", problem, aboutMachine, 0}
	// No peer has the name or an address of this machine.
	machineUnlisted = kind{"machine-unlisted", warning, aboutMachine, 0}
)

// Machine is what a command finds without a node. A field is zero if it was not examined.
type Machine struct {
	SearchError string // why no peers file was found
	PeersFile   *PeersFile
	KeyFile     *KeyFile

	Dir      string // the default parent of the state directories
	DiskFree int64  // bytes

	Probed   *kithtype.Checkup     // the host name, and the control ports of the peers elsewhere
	Own      *kithtype.PeerCheckup // the peer of this machine, if its port answers or refuses
	Late     []LatePeer
	Unlisted bool // no peer has the name or an address of this machine
}

// PeersFile is the result of reading the peers file.
type PeersFile struct {
	Path, Error string
	Peers       int
	Warnings    []string
	Local       []string // warnings about addresses that may still work
}

// KeyFile is the result of reading the file with the cluster key.
type KeyFile struct {
	Path, Error string
	Missing     bool
	Reader      string   // the user or group that can use it, if the command's user cannot
	Rotation    []string // a sentence, if the key is being rotated
}

// ofMachine applies the rules for a machine.
func (d *diagnosis) ofMachine(m *Machine) {
	if m.SearchError != "" {
		d.add(peersFileUnusable, "", "%s", m.SearchError).
			remedy("name a running agent with --api, or make a peers file with").run("kith peers add NAME --ip ADDRESS --port PORT")
	}
	if m.PeersFile != nil {
		d.peersFile(m.PeersFile)
	}
	if m.KeyFile != nil {
		d.keyFile(m.KeyFile)
	}

	if m.Dir != "" {
		if m.DiskFree < minDiskFree {
			d.add(diskLow, "", "%s has only %s left, and nodes stop writing when the disk is full", m.Dir, phrase.Size(m.DiskFree)).
				remedy("free some space")
		}
		d.fine(aboutDisks, "%s has %s left", m.Dir, phrase.Size(m.DiskFree))
	}

	if m.Probed != nil {
		d.nodes = []Report{{Checkup: *m.Probed}}
		d.ownPeer(m)
		d.latePeers(m.Late)
		d.connections(nil)
		d.fine(aboutConnections, "the control ports of all peers answer")
	}
}

func (d *diagnosis) peersFile(f *PeersFile) {
	if f.Error != "" {
		d.add(peersFileUnusable, "", "the peers file is invalid, and no node can start with it").
			because(f.Error).
			remedy("correct it, and check it with").run("kith peers validate %s", phrase.Operands(f.Path))
	}
	for _, w := range f.Warnings {
		d.add(peersFileWarning, "", "%s: %s", f.Path, w)
	}
	for _, doubt := range f.Local {
		d.add(peersFileLocal, "", "%s: %s", f.Path, doubt)
	}
	d.fine(aboutPeersFile, "%s is valid, with %s", f.Path, phrase.Count(f.Peers, "peer"))
}

func (d *diagnosis) keyFile(f *KeyFile) {
	switch {
	case f.Missing:
		d.add(keyFileUnusable, "", "there is no cluster key").
			remedy("if the node has one elsewhere, name it with --key-file; "+
				"otherwise copy that of another node to %s, or make the first one with", f.Path).
			run("kith keygen --output %s", phrase.Word(f.Path))
	case f.Error != "":
		d.add(keyFileUnusable, "", "the key file is unusable, and no node can start with it").because(f.Error)
	case f.Reader != "":
		d.fine(aboutKey, "%s can be used, but only by a node with %s", f.Path, f.Reader)
	default:
		d.fine(aboutKey, "%s can be used", f.Path)
	}

	for _, sentence := range f.Rotation {
		d.add(keyChange, "", "%s", sentence).About = aboutKey
	}
}

// ownPeer reports whether the peer that is listed for this machine is running.
func (d *diagnosis) ownPeer(m *Machine) {
	switch p := m.Own; {
	case m.Unlisted:
		d.add(machineUnlisted, "", "no peer of the list has the name or an address of this machine (%s)", m.Probed.Status.Name).
			remedy("to run a new node here, add it to the list; a listed one needs Config.Name (--name)")
	case p == nil:
	case Answers(p.Control):
		d.fine(aboutMachine, "%s runs here; for all checks, name an agent with --api", p.Name)
	default:
		d.add(nodeStopped, p.Name, "%s belongs here and does not run", p.Name).
			because("nothing listens at "+p.Control.Address).
			remedy("start it %s", whatToStart)
	}
}
