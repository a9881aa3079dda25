package kith

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/drain"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/peerlist"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// Config configures a node. With the zero value everything comes from the peers file; without
// one the node is standalone: a cluster of one on loopback, in memory. [Start] copies it.
type Config struct {
	// Name is this node's name in the peers list. If it is empty, PID identifies the node. If that
	// is 0 too, the node looks for its entry by these, in order: Advertise, this host's name as the
	// entry's hostname, one of its IP addresses, the node's name in its last run, and this host's name
	// as the entry's name. A standalone node is named after the host by default.
	Name string
	// PID is this node's precedence ID in the peers list, not a process ID; see Name.
	PID uint32

	// PeersPath is the peers file. If it is empty, package peers searches for one: $PEERS_PATH,
	// peers.json in the working directory, and so on. The node watches the file. Changes to other
	// peers take effect immediately, changes to this node's own entry when it restarts.
	PeersPath string
	// Peers is the list itself, instead of a file. [Node.SetPeers] replaces it.
	Peers *peers.Peers

	// Join is the address of the control port of any member, HOST:PORT, or several with commas, for
	// a new machine that has no peers file. All addresses of a host name are tried, and one answer
	// is enough. The member adds this node to the list of the whole cluster, under Name and with the
	// address from which it connects, and the node takes part like every other one. Without Name it
	// gets the host's name, and keeps that as long as it has its state directory. Later starts need
	// no answer from there, nor Join: the node remembers the list. A node that was removed from the
	// cluster is added again when it starts. A list grows to [MaxPeers] nodes in this way.
	// A start with another Name or Advertise changes the node's entry. So does a start at another IP
	// address, without a peers file or Advertise. Members that have all moved meet through Join.
	//
	// A node that has a list, and no state, also looks for its cluster at these addresses: a
	// cluster that it finds there wins over the list. If it finds empty nodes with other lists, one
	// of them forms the cluster, and the others join it. If no node answers, the list applies.
	// The status and the log warn if an address leads to another cluster.
	Join string
	// Expect lets new nodes form a cluster without a peers file. Give all nodes the same Join, with
	// the addresses of the first nodes, and set Expect to their number:
	//
	//	Config{Join: "alpha:7000,bravo:7000,charlie:7000", Expect: 3}
	//
	// A node without state asks every address in Join, and joins any cluster that it finds. If
	// there is none, the nodes form one when all addresses answer and at least Expect nodes have
	// found each other. Observers do not count. Start blocks until then, or until its context
	// ends, and logs what is missing. With Expect 0, Join alone never forms a cluster.
	//
	// If enough new nodes find only each other, they form a second cluster. To prevent that, set
	// NoBootstrap once the cluster exists, and avoid a DNS name whose records omit stopped nodes.
	//
	// The node listens on the control port in Join, unless JoinPort is set. If Join has a host name
	// that matches the node, such as alpha.example.org for alpha, that is the default of Advertise. An
	// observer whose address is in Join needs Expect and JoinPort to answer there.
	//
	// Remove a stopped member by its name before a new node gets its address. Otherwise the new
	// node takes the address over or waits; see "A reused address" in docs/reference/nodes.md.
	//
	// A node ignores Expect if it is a member already, or has a peers file or a list server.
	// Its address in a file of WritePeers still follows the machine.
	Expect int
	// JoinPort is the message port of a node that joins; the control port is 1000 above it. 0 means
	// the ports of the member that it asks or, on the same machine, the next free ones of the list.
	// With Expect, the node can take those of a stopped member instead. For an observer, 0 means
	// ports that the system chooses.
	JoinPort uint16
	// Advertise is the IP address or host name at which other nodes reach this one, for NAT, load
	// balancers and pods. It does not change where the node listens. HOST:PORT also names the
	// control port, in place of JoinPort; forwarded ports must keep their numbers.
	//
	// If it is empty, a node that joins has the address that the member sees, and an observer the
	// one from which it has connected. A node that has its entry from a peers list needs no
	// Advertise. There it identifies the entry, or says what the entry's host name stands for, and
	// Start fails if it contradicts the entry.
	//
	// [Status].Problems reports an address that members cannot reach.
	Advertise string
	// Bind is the one IP address of this machine on which the control port and the message port
	// listen. If it is empty, 0.0.0.0 or ::, they listen on all addresses, unless the node's entry
	// is on loopback. A standalone node stays on loopback in any case.
	//
	// For an observer or a node that joins, it is also the default of Advertise. Start fails if the
	// node's entry has another address of this machine, or if members on other machines would have to
	// list it on loopback. The system still chooses the source address of outgoing connections.
	Bind string
	// Observer makes this node an observer: it has the whole API and a copy of the state in memory,
	// but is in no peers list and never votes. It needs no disk and no stable name, only the key and
	// a contact: Join, or the voters' list in Peers or a peers file. Edits of that list do not apply
	// to the cluster. Without Name it is named after the host, with a random suffix. PID only orders
	// it in groups.
	//
	// Start waits until the cluster exists, as long as its context allows. It fails if a member's
	// release is too old for observers, which need feature level 2. Dir, BootstrapVoters, WritePeers
	// and Standalone must not be set, and Name must not be in the list.
	Observer bool
	// WritePeers makes the node write the list that the cluster has agreed on to its peers file
	// whenever that changes. Unknown keys stay, and edits of the file still apply to the whole
	// cluster. A node that joins creates the file if PeersPath is set. It has no effect with Peers,
	// or if a server provides the list. Do not use it where something else restores the file, such
	// as configuration management: that would undo every change.
	//
	// With Expect, the file only records addresses: a node that starts at another IP address changes
	// its entry, as it does without a file. Unless Advertise is set, an address that you have edited
	// stays, until the machine has had it and moves again.
	WritePeers bool
	// ForgetAfter is how long a peer may be gone before the leader removes it from the list of the
	// whole cluster, for clusters whose machines come and go. Voters are never removed. 0 means
	// never; set it on all nodes. It has no effect if a server provides the list.
	//
	// The time starts again with each Raft leader, and so with each deploy. An hour suits most clusters.
	ForgetAfter time.Duration

	// Standalone permits a node without a peers file although its configuration says that it
	// belongs to a cluster: Name, PID, Dir, Key, PeersPath, BootstrapVoters or NoBootstrap is set,
	// or $PEERS_PATH or $KITH_KEY_FILE, or there is a key where the peers file is searched for, or
	// a state directory from a run with peers. Without it Start then fails with [ErrNoPeers], so
	// that replicas which all miss their file do not become as many leaders. It has no effect if
	// there is a list. A file that appears later is ignored. If PeersPath names a missing file with
	// which the node has never run, and Name, PID and Dir are not set, $PEERS_SYNC_URL is ignored
	// too, so that a unit test stays alone.
	Standalone bool
	// StandaloneUntilListed is Standalone, except that the node keeps looking for a peers file, as
	// a node without any configuration does. When a file lists it with others, it halts until it is
	// restarted: its locks end, and its calls fail with [ErrStateLost].
	StandaloneUntilListed bool

	// Cluster is the cluster's name: nodes of clusters with different names refuse each other.
	// If it is empty, info.cluster in the peers file is used, else "kith". To rename a cluster with
	// this field, also set Dir for one start: Start does not take the state of another name by itself.
	Cluster string

	// Dir is the state directory. If it is empty, a cluster of one keeps its state in memory,
	// unless it had other peers in an earlier run or Join or NoBootstrap is set, and other nodes
	// use <cluster>/<name> in the first directory of $STATE_DIRECTORY, else in /var/lib/kith for
	// root, else in $XDG_STATE_HOME/kith (by default ~/.local/state/kith). Start fails rather than
	// create a directory there beside state that seems to be this node's.
	//
	// The directory is the node's identity: a node that has it is the same member of the cluster
	// whatever its name, PID and address. It is created with mode 0700 and belongs to one process
	// at a time. Never copy it, share it or restore it from a backup: other nodes rely on the votes
	// that are recorded in it.
	Dir string

	// Key is the cluster key, as [NewKey] and `kith keygen` print it. If it is empty, it is read
	// from the file $KITH_KEY_FILE, else from the file "key" beside the peers file. If the search for
	// that file ends at /etc/peers.json, /etc/kith/key comes before /etc/key. A node with Join or a
	// list server also looks in the other directories of that search; see docs/reference/files.md.
	//
	// Other users must not be able to read these files, except on mounts of an orchestrator:
	// for a group of this process, or on a read-only mount. The key is a secret: do not print a
	// Config that contains one. While the key of a cluster is changed, the text has a second line
	// with another key, which the node accepts as well; `kith keygen --rotate` writes it.
	Key string
	// Insecure permits a node without a key to listen beyond loopback. Anyone who can reach its
	// ports can then join the cluster, and read and change everything in it.
	Insecure bool

	// Zone is the availability zone, rack or room of this node: the machines that can fail together.
	// The leader spreads the votes so that the loss of any one zone leaves a majority, if the nodes
	// that run allow it, and the successor of a shard is in another zone than its owner. If Zone is
	// empty, "zone" in the node's entry of the peers list applies, else the tag "zone"; without
	// these the node has no zone. A name has at most 63 letters, digits, dots, dashes and
	// underscores, and begins with a letter or a digit.
	Zone string
	// Tags are labels of this node that others see in [membership.Member], at most
	// membership.MaxTags bytes as JSON. [Node.SetTags] changes them.
	Tags map[string]string

	// Messages configures the messages between nodes.
	Messages Messages

	// Backups configures scheduled backups.
	Backups Backups

	// Problems, if not nil, returns what is wrong with the rest of the program, in sentences, for
	// [Status] and `kith doctor`. It must not block, and may be called concurrently.
	Problems func() []string
	// Logger receives log messages. Nil means slog.Default(), from slog.LevelWarn on. The node
	// never waits for it: up to 4,096 records wait in a queue, and further ones are dropped and
	// counted. [Status].Problems reports a record that has waited for five seconds. A change of the
	// handler's level takes effect within a second.
	Logger *slog.Logger
	// Network opens the node's sockets, those for messages too. Nil means the operating system's
	// network; package kithtest has one for tests. The engine of transport/zmq does not use it,
	// because libzmq opens its own sockets.
	Network Network
	// Simulation replaces the node's disk, clocks and message engine. Package kithtest sets it;
	// applications leave it nil.
	Simulation *Simulation
	// Timing configures failure detection by gossip.
	Timing Timing

	// DrainTimeout is how long [Node.Leave] and [Node.Retire] wait for running handlers and queued
	// messages. The functions of Lead get as long, after a head start for the handlers.
	// The HTTP server and the gateways of this node give their calls at least as long when they
	// stop. 0 means [DefaultDrainTimeout], and a negative value that Leave does not wait.
	// HTTP requests get at least 3 s, and calls through Redis and unix sockets 5 s.
	DrainTimeout time.Duration

	// ElectionTimeout is how long the Raft leader may be silent before the voters replace it, and
	// so decides how short sessions can be. It is between [MinElectionTimeout] and
	// [DefaultElectionTimeout], which 0 means. Where answers are slow it grows by itself.
	//
	// With MinElectionTimeout, sessions last one second. That suits round trips and fsyncs of a few
	// milliseconds. Set the same on all nodes, observers too: any mixture is safe, but a short
	// session may end while voters with a longer timeout replace their leader.
	ElectionTimeout time.Duration
	// SessionTTL is how long the cluster keeps the ephemeral keys, locks and group memberships of
	// this node after its last sign of life. 0 means ten election timeouts, by default
	// [DefaultSessionTTL]. It is at least eight of them, by default [MinSessionTTL], at least one
	// second, and at most [MaxSessionTTL]. The time starts again when the Raft leader changes.
	SessionTTL time.Duration
	// LongestSessionTTL is how far this node's session stretches while the program keeps all
	// processors busy, here or on a voter, or while links or disks are slow. The node then keeps its
	// locks, and the takeover after a silent failure takes that much longer. A crash is still detected
	// at once.
	//
	// 0 means [DefaultLongestSessionTTL], unless SessionTTL or ElectionTimeout is set: then the
	// session does not stretch. Other values are between the SessionTTL and [MaxSessionTTL].
	LongestSessionTTL time.Duration
	// NoCrashDetection makes the cluster wait for the SessionTTL after a crash, too.
	//
	// By default, the session of a crashed process ends within milliseconds: when the kernel of its
	// host has closed idle connections of the leader and a majority of the voters with a FIN, and
	// refuses new ones. A node that is cut off, rejected by a firewall, paused or without power keeps
	// its session for the SessionTTL. So does a crashed node behind a proxy, or on Windows; see
	// [ConsensusStatus].UndetectableCrashes.
	//
	// Set it on all nodes if something between them can send such a FIN for a live node: a
	// transparent proxy that keeps the source port of connections, or a firewall that forges FINs.
	// There two nodes can hold a lock until the first one's session ends. The cluster notices when it
	// reaches that node again, and then stops crash detection by itself; see [Node.TrustRefusals].
	NoCrashDetection bool
	// RefusalMeansCrash restores the crash detection of releases up to 0.7.0: a connection that ends,
	// followed by a refused one, counts as a crash without a FIN. That also detects crashes behind NAT
	// that changes source ports, and on Windows. But a firewall that rejects with resets, or a proxy
	// that dies, then lets two nodes hold a lock until the first one's session ends.
	//
	// Only the values of the voters matter, so set the same on all nodes. It excludes
	// NoCrashDetection.
	RefusalMeansCrash bool
	// ReplaceAfter is how long a voter may be silent, or store nothing, before it counts as stopped:
	// a learner gets its vote or, without one, five voters become three. 0 means
	// [DefaultReplaceAfter], and a negative value never. The voter is a learner when it returns.
	// Only the value of the leader matters, so set the same on all nodes.
	ReplaceAfter time.Duration
	// BootstrapVoters names the voters that form the cluster if the others are gone for good: a
	// majority of the voters at least, and the same on each of them. Those left out join when they
	// start. Empty means all voters. If the ones left out have already formed a cluster, this
	// creates a second one.
	BootstrapVoters []string
	// NoBootstrap forbids this node to form a cluster: without state it waits until it finds a
	// member. Set it on all nodes once the cluster exists. Without it, a node that has an empty
	// disk and an outdated list, and is cut off from the members, can form a second cluster.
	NoBootstrap bool

	// Founders is the former name of BootstrapVoters. If both are set, they must have the same
	// names.
	//
	// Deprecated: Use BootstrapVoters.
	Founders []string
	// IgnoreRefusals is the former name of NoCrashDetection. Either one turns crash detection off.
	//
	// Deprecated: Use NoCrashDetection.
	IgnoreRefusals bool
}

// Timing configures failure detection; see [membership.Timing] for the formula. The zero value
// suits one data centre.
type Timing = membership.Timing

// Messages configures the messages between nodes; see [Node.Request] and package transport. The
// zero value suits most programs.
type Messages struct {
	// Off leaves the peer's message port to the program, for sockets of its own. Message calls
	// then fail with [ErrNoMessages].
	Off bool
	// Clients names the programs outside the cluster that may connect to the message port. Each has
	// the keys that `kith keygen curve NAME` prints. Without a cluster key it has no effect: any
	// program may connect.
	Clients []string
	// Engine creates the engine that carries the messages. Nil means the one of package
	// transport/zmtp, which is written in Go. Set it to zmq.New of package transport/zmq to use
	// libzmq instead. The wire format is the same.
	Engine func(zmtp.Config) transport.Engine
	// Limits bounds the calls in progress.
	Limits transport.Limits
	// Handlers wraps all handlers and Callers all requests, the first element outermost: to log,
	// trace, measure or authorize them.
	Handlers []transport.Middleware
	Callers  []transport.CallerMiddleware
}

const (
	// DefaultElectionTimeout is used if Config.ElectionTimeout is 0, and is its highest value.
	DefaultElectionTimeout = 500 * time.Millisecond
	// MinElectionTimeout is its lowest value.
	MinElectionTimeout = 100 * time.Millisecond
	// DefaultSessionTTL is used if Config.SessionTTL and Config.ElectionTimeout are 0.
	DefaultSessionTTL = 5 * time.Second
	// DefaultLongestSessionTTL is used if Config.LongestSessionTTL is 0, too.
	DefaultLongestSessionTTL = time.Minute
	// MinSessionTTL is the time that three slow elections take with the default ElectionTimeout, and
	// half a second to stop work.
	MinSessionTTL = 4 * time.Second
	// MaxSessionTTL is one day.
	MaxSessionTTL = 24 * time.Hour
	// DefaultReplaceAfter is used if Config.ReplaceAfter is 0.
	DefaultReplaceAfter = 10 * time.Minute

	// MaxPeers, 1,024, is the number of voters and learners up to which a cluster grows by
	// Config.Join. Observers do not count.
	MaxPeers = peerlist.MaxPeers
	// DefaultDrainTimeout, two seconds, is used if Config.DrainTimeout is 0.
	DefaultDrainTimeout = drain.DefaultTimeout

	// A node considers its session ended earlier than the cluster, by an eighth of the TTL and at
	// most maxSessionGrace: time for contexts to end and child processes to be killed (S11).
	maxSessionGrace = 500 * time.Millisecond
)

// Network opens sockets. It must be safe for concurrent use, and what it returns must keep the
// contracts of package net, including deadlines.
//
// A node assumes that it has the IP addresses of the operating system. A virtual network can state
// the node's address with one more method, Addr() netip.Addr, as a memnet.Host does.
//
// A wrapper around package net should return or wrap its errors: crash detection needs the
// *net.OpError of a refused connection, io.EOF for a FIN and for nothing else, and the true ports in
// LocalAddr and RemoteAddr. Without them, locks pass on only after the SessionTTL.
// Its connections should implement syscall.Conn, or dead ones are replaced later.
type Network interface {
	// Listen opens a TCP listener on "ip:port" or, on all addresses, ":port". Port 0 selects a free
	// one.
	Listen(ctx context.Context, address string) (net.Listener, error)
	// ListenPacket opens a UDP socket on such an address.
	ListenPacket(ctx context.Context, address string) (net.PacketConn, error)
	// Dial opens a TCP connection to "host:port". It resolves host names each time, and returns
	// when ctx ends, at the latest.
	Dial(ctx context.Context, address string) (net.Conn, error)
	// Resolve returns the addresses of a host name, or the address itself for an IP address.
	Resolve(ctx context.Context, host string) ([]netip.Addr, error)
}

var _ Network = link.System{}

// NewKey returns a new cluster key as Config.Key and key files contain it: one line of 54
// characters.
func NewKey() string { return clusterkey.New().Text() }
