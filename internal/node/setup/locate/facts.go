package locate

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/raft/statedir"
	"github.com/kith-go/kith/peers"
)

// Settings are what the user has configured. kith.Config documents the fields without a comment.
type Settings struct {
	Identity
	Peers       *peers.Peers
	PeersPath   string
	Cluster     string
	Dir         string
	Key         string
	Insecure    bool
	Observer    bool
	WritePeers  bool
	NoBootstrap bool
	// Standalone is Config.Standalone. [Survey] also sets it from $KITH_STANDALONE, and clears it if
	// NoBootstrap or Observer is set.
	Standalone bool

	// Joins reports that the node has the addresses of members.
	Joins bool
}

// Identity is what identifies a node in a peers list.
type Identity struct {
	// Name, PID and Advertise are configured, and may be zero.
	Name      string
	PID       uint32
	Advertise string
	// Hostname and Addresses are those of the machine.
	Hostname  string
	Addresses []netip.Addr
	// AddressesErr is why Addresses is unknown, nil if it is known.
	AddressesErr error
}

// Facts are the only input of [Decide]. Copies share their maps and slices, which never change.
type Facts struct {
	Settings
	WorkDir WorkDir

	// Named is the peers file that a setting names, "" if the node searches for one.
	Named string
	// Standard are the paths of peers.DefaultPaths, and Etc is /etc/peers.json, which comes after them.
	Standard []string
	Etc      string
	// Places is Standard, or Named alone. Last is Etc, or "" if Named is set.
	Places []string
	Last   string
	// Default is the path that is recorded as the peers file of a node that has only a server.
	Default string
	// Found is the first of Places that exists. If it is "", Missing is the error.
	Found   string
	Missing error
	// Files are the peers files and copies that exist, by path.
	Files map[string]File

	// URL, APIKey and Token describe the list server. It may need no credentials.
	URL, APIKey, Token string

	// GivenKey comes from Config.Key or $KITH_KEY_FILE, nil if neither is set.
	GivenKey *Key
	// Keys are the key files that exist beside Named, Standard and Etc, or that Runs record, by path.
	Keys map[string]Key

	// Parent is the default parent of the state directories. ParentErr says why there is none, or why
	// it cannot be read. ParentIsSet reports that an environment variable names it.
	Parent      string
	ParentErr   error
	ParentIsSet bool
	// Runs are the state directories in Parent, or Dir alone. An observer has none.
	Runs []Run
	// Unowned are the directories directly in Parent that have an identity and no owner, as
	// release 0.2.0 left them.
	Unowned []string
	// Elsewhere are the state directories in default places that this node does not search.
	Elsewhere []Run

	// Served is the reply of the list server, and Joined is the reply of a member. Each is nil until
	// the caller has asked.
	Served *Served
	Joined *Joined

	// anonymous reports that the program itself asks for a standalone node without a name, PID or directory.
	anonymous bool
	// isLocked is set by [Resolve]. Survey probes no locks, because that would disturb a node that is starting.
	isLocked func(dir string) bool
}

// WorkDir is the working directory of the process, "" if that is unknown.
type WorkDir string

// abs returns the absolute path, which state directories record because the relative paths of two
// projects may be equal. It is filepath.Abs without I/O, and returns a path unchanged if it cannot
// complete it.
func (w WorkDir) abs(path string) string {
	dir := string(w)
	drive, ownDrive := filepath.VolumeName(path), filepath.VolumeName(dir) // "" except on Windows
	rest := path[len(drive):]

	switch {
	case filepath.IsAbs(path):
		return filepath.Clean(path)
	case path == "" || dir == "" || drive != "" && !strings.EqualFold(drive, ownDrive):
		return path
	case rest != "" && os.IsPathSeparator(rest[0]):
		return filepath.Clean(ownDrive + rest)
	}
	return filepath.Join(dir, rest)
}

// File is a peers file, or a copy of a server's list.
type File struct {
	// List is nil if the file is invalid, and Err then says why.
	List *peers.Peers
	Err  error
	// Refused reports that the file was not read: it is another user's, inaccessible, or not a regular
	// file. Alien reports that the file was read, and has no peers.
	Refused, Alien bool
	// Written is zero if the file is inaccessible.
	Written time.Time
}

// Key is a cluster key, and where it comes from.
type Key struct {
	// Path is "" for Config.Key, and for a node without a key.
	Choice
	// Key is zero if there is none, or if Err is set.
	Key clusterkey.Key
	Err error
	// IsKey reports that the file seems to hold a cluster key, even if Err is set.
	IsKey bool
}

// Run is what a state directory says about a node's last run.
type Run struct {
	// Node is zero if the directory has no owner.
	statedir.Node
	// Nested duplicates statedir.Dir.Nested.
	Dir    string
	Nested bool
	Base   peerlist.Base
	// ClusterID is "" if the node has not become a member.
	ClusterID string
	// FileGone reports that its peers file no longer exists.
	FileGone bool
}

// Served is the result of the first request to a list server.
type Served struct {
	// List is the server's answer or, after Err, the newest copy. It is nil if there is neither.
	List *peers.Peers
	Err  error
}

// Joined is what a node has learned from a member.
type Joined struct {
	List *peers.Peers
	// Name, Cluster and Dir replace the settings.
	Name, Cluster, Dir string
}

// Entry returns the entry with this name in the list of the run, nil if there is none.
func (r Run) Entry(name string) *peers.Peer {
	p, _ := r.Base.Read.Get(name)
	return p
}

func (r Run) isMember() bool { return r.ClusterID != "" }

// used reports whether the run had the peers file at path.
func (f Facts) used(r Run, path string) bool { return path != "" && f.WorkDir.abs(path) == r.Peers }

func (f Facts) anyUsed(path string) bool {
	return slices.ContainsFunc(f.Runs, func(r Run) bool { return f.used(r, path) })
}

// searchedAlike reports whether the run searched for its peers file in the same places as this node,
// and its name does not differ from the configured one.
func (f Facts) searchedAlike(r Run) bool {
	return agree(r.Record.Search, f.searchID()) && !conflict(f.Name, r.Name)
}

// isInUse reports whether a process has locked a state directory.
func (f Facts) isInUse(dir string) bool { return f.isLocked != nil && f.isLocked(dir) }

// searchID identifies Places, which depend on the working directory and the home directory. It is ""
// if the node does not search.
func (f Facts) searchID() string {
	if f.Last == "" {
		return ""
	}
	return digest(strings.Join(f.Places, "\x00"))
}

// serverID identifies the list of the server, which may depend on the credentials. It is "" without a server.
func (f Facts) serverID() string {
	switch {
	case f.URL == "":
		return ""
	case f.Token == "": // earlier releases have recorded this ID
		return digest(f.URL + "\x00" + f.APIKey)
	}
	return digest(f.URL + "\x00" + f.APIKey + "\x00" + f.Token)
}

// origin is like serverID, but stays the same when the URL gets new credentials or a new signature.
func (f Facts) origin() string {
	u, err := url.Parse(f.URL)
	if f.URL == "" || err != nil {
		return ""
	}
	return digest(u.Scheme + "://" + u.Host + u.Path)
}

// privateCopy returns a path for the copy of the server's list that no other service uses, "" if there
// is no place for it. An observer has no state to start from, so its path stays the same when the URL
// gets a new signature.
func (f Facts) privateCopy() string {
	switch {
	case f.Dir != "":
		return filepath.Join(f.Dir, fileName)
	case f.Parent == "":
		return ""
	case f.Observer:
		return filepath.Join(f.Parent, "peers-"+f.origin()+".json")
	}
	return filepath.Join(f.Parent, "peers-"+f.serverID()+".json")
}

// label returns the configured label of the cluster, else the list's label, else "".
func (f Facts) label(list *peers.Peers) string { return cmp.Or(f.Cluster, label(list)) }

func label(list *peers.Peers) string {
	name, _ := list.Cluster() // the label is valid even with an error
	return name
}

// conflict reports whether two names or fingerprints are both known, and differ.
func conflict(a, b string) bool { return a != "" && b != "" && a != b }

// agree reports whether two names, paths or fingerprints are known and equal.
func agree(a, b string) bool { return a != "" && a == b }

const fileName = "peers.json"

func keyBeside(peersFile string) string { return filepath.Join(filepath.Dir(peersFile), "key") }

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", sum[:4])
}

func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(one T) bool { return !keep(one) })
}
