package peerlist

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/kith-go/kith/internal/storage/statedir"
	"github.com/kith-go/kith/peers"
)

// Run is what a state directory says about the last run of a member.
type Run struct {
	// Path and Server are those of its Source.
	Path, Server string
	// Lists are the peers lists that it has stored.
	Lists []*peers.Peers
}

// Self answers questions about the node that starts.
type Self interface {
	// Runs returns the earlier runs that may be this node's. Services that keep their state
	// directories in one place can get each other's, too.
	Runs() []Run
	// IsListed reports whether the list has this node.
	IsListed(list *peers.Peers) bool
	// Contradicts reports whether the node is configured with another label or key than the peers
	// file at path, which contains list.
	Contradicts(path string, list *peers.Peers) bool
}

// serverID identifies the list of a server, which may depend on the API key.
func serverID(url, apikey string) string {
	sum := sha256.Sum256([]byte(url + "\x00" + apikey))
	return fmt.Sprintf("%x", sum[:4])
}

// copies decides which files may hold the copy of a server's list.
//
// Other services on the host search the same places for their peers files. So a node creates no
// file there, and uses an existing one only if that describes its own cluster.
type copies struct {
	self Self
	// named is the file that the user has named, "" if there is none.
	named string
	// shared are the files that may belong to another service.
	shared []string
	// private is the file of this service alone, "" if there is no place for it.
	private string
	// own are lists of this node's cluster. likely are those of runs with another source: of this
	// node before its URL changed, or of another service.
	own, likely []*peers.Peers
}

// newCopies returns the copies for source. found is the result of the search, "" if there is none.
func (cfg Config) newCopies(source Source, found string, runs []Run) copies {
	c := copies{self: cfg.Self, named: cfg.namedPath(), private: cfg.privateCopy(source.Server)}
	if c.named == "" && found != "" {
		c.shared = []string{found}
	}
	if cfg.Dir == "" && c.private != "" {
		c.shared = append(c.shared, filepath.Join(filepath.Dir(c.private), "peers.json")) // written up to release 0.6.0
	}

	for _, run := range runs {
		if cfg.Dir != "" || run.Server == source.Server {
			c.own = append(c.own, run.Lists...)
		} else if run.used(source.Path) {
			c.likely = append(c.likely, run.Lists...)
		}
	}
	if list, err := loadFile(c.private); err == nil && c.own == nil {
		c.own = []*peers.Peers{list}
	}
	return c
}

// privateCopy returns the file for a server's list that only this service uses, "" if there is no
// place for it.
func (cfg Config) privateCopy(server string) string {
	if cfg.Dir != "" {
		return filepath.Join(cfg.Dir, "peers.json")
	}

	parent, err := statedir.Parent(os.Geteuid())
	if err != nil {
		return ""
	}
	return filepath.Join(parent, "peers-"+server+".json")
}

// Paths implements peers.PathChooser.
func (c copies) Paths(answer *peers.Peers) (paths []string) {
	if c.named != "" {
		list, err := loadFile(c.named)
		if err != nil || c.isOwn(c.named, list, answer) || !c.isDisproved(list, answer) {
			paths = append(paths, c.named)
		}
	}
	for _, path := range c.shared {
		if list, err := loadFile(path); err == nil && c.isOwn(path, list, answer) {
			paths = append(paths, path)
		}
	}
	if c.private != "" {
		paths = append(paths, c.private)
	}
	return paths
}

// isOwn reports whether list, the content of the file at path, describes this node's cluster. It
// uses the best evidence that the node has. answer is nil until the server has answered.
func (c copies) isOwn(path string, list, answer *peers.Peers) bool {
	fits := func(other *peers.Peers) bool { return related(list, other) }

	switch {
	case fits(answer) || slices.ContainsFunc(c.own, fits):
		return true
	case c.own != nil:
		return false
	case answer != nil && (c.self.IsListed(answer) || answer.CheckOverlap(list) == nil):
		return false // the node can run with the answer, or the answer would replace the file
	case answer != nil || c.likely != nil:
		return slices.ContainsFunc(c.likely, fits)
	}
	return !c.self.Contradicts(path, list)
}

// isDisproved reports whether list is certainly not of this node's cluster.
func (c copies) isDisproved(list, answer *peers.Peers) bool {
	foreign := func(other *peers.Peers) bool { return Foreign(list, other) }
	return slices.ContainsFunc(c.own, foreign) || foreign(answer) && c.self.IsListed(answer)
}

// homePath returns Source.Path for a list from a server. A node that has begun without a file keeps
// its path when a file appears, because its key and its state directory depend on the path.
func homePath(found, server string, runs []Run) string {
	without := peers.Path()
	if found == "" {
		return without
	}

	foundIsUsed := anyUsed(runs, found)
	for _, r := range runs {
		if r.used(without) && (r.Server == server || r.Server != "" && !foundIsUsed) {
			return without
		}
	}
	return found
}

// used reports whether the run had the peers file at path.
func (r Run) used(path string) bool {
	abs, err := filepath.Abs(path)
	return err == nil && abs == r.Path
}

func anyUsed(runs []Run, path string) bool {
	return slices.ContainsFunc(runs, func(r Run) bool { return r.used(path) })
}

// Foreign reports whether two lists certainly describe different clusters: their labels differ, and
// they have no control address in common. Names prove nothing, because services on the same hosts
// share them. It is false if a list is nil or empty.
func Foreign(a, b *peers.Peers) bool {
	return len(a.Sorted()) > 0 && len(b.Sorted()) > 0 && label(a) != label(b) && !shareAddress(a, b)
}

// related reports whether two lists have a control address in common, and no conflicting labels.
func related(a, b *peers.Peers) bool {
	x, y := label(a), label(b)
	return shareAddress(a, b) && (x == y || x == "" || y == "")
}

func shareAddress(a, b *peers.Peers) bool {
	addresses := make(map[string]bool)
	for _, p := range a.Sorted() {
		addresses[p.ControlEndpoint()] = true
	}
	return slices.ContainsFunc(b.Sorted(), func(p *peers.Peer) bool { return addresses[p.ControlEndpoint()] })
}

func label(list *peers.Peers) string {
	name, _ := list.Cluster() // the label is valid even with an error
	return name
}
