package peering

import (
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/transport"
)

const (
	nodeUser   = "node/"
	clientUser = "client/"

	// warnAfter is how long the node waits before it logs a rejected key. The key may become known
	// meanwhile, because a node that has just joined dials before this node has heard of it.
	warnAfter = 10 * time.Second
	// warnEvery is the shortest time between two warnings.
	warnEvery = time.Minute
	// departureTime is how long the key of a removed peer is rejected without a warning. The peer
	// dials until it has stopped.
	departureTime = time.Minute
	// maxRemembered limits the rejected keys and the removed peers that are kept for warnings.
	maxRemembered = 256
)

// keyring knows the public keys of the peers and clients that may connect. It derives the keys only
// when a connection needs them, because most nodes of a fleet are never dialed. It is safe for
// concurrent use.
type keyring struct {
	cluster clusterkey.Key
	added   transport.Clients // the clients with keys of their own; may be nil

	mu         sync.Mutex
	users      map[string]string   // by public key
	keys       map[string][]string // by user, one for each cluster key; nil until they are derived
	underived  bool                // the keys of some user may not be derived yet
	departed   []departure         // oldest first
	rejected   map[string]rejection
	quietUntil time.Time // no warnings until then
}

// departure is the removal of a user.
type departure struct {
	user string
	at   time.Time
}

// rejection is the first attempt to connect with an unknown key.
type rejection struct {
	from string
	at   time.Time
}

func newKeyring(cluster clusterkey.Key, clients []string) *keyring {
	r := &keyring{
		cluster:  cluster,
		users:    map[string]string{},
		keys:     map[string][]string{},
		rejected: map[string]rejection{},
	}
	for _, name := range clients {
		r.add(clientUser + name)
	}
	return r
}

// add admits a user that is not admitted yet.
func (r *keyring) add(user string) {
	if r.cluster.IsZero() {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.keys[user], r.underived = nil, true
}

// remove rejects a user from now on.
func (r *keyring) remove(user string) {
	if r.cluster.IsZero() {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	for _, key := range r.keys[user] {
		delete(r.users, key)
	}
	delete(r.keys, user)

	if len(r.departed) == maxRemembered {
		r.departed = slices.Delete(r.departed, 0, 1)
	}
	r.departed = append(r.departed, departure{user, time.Now()})
}

// user returns the owner of a public key, or "".
func (r *keyring) user(key []byte) string {
	if user := r.derivedUser(key); user != "" || r.added == nil {
		return user
	}
	if name := r.added.NameOf(key); name != "" {
		return clientUser + name
	}
	return ""
}

// derivedUser is user for the keys that follow from the cluster key.
func (r *keyring) derivedUser(key []byte) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.users[string(key)] == "" {
		r.deriveLocked()
	}
	return r.users[string(key)]
}

// deriveLocked derives the keys that are missing.
func (r *keyring) deriveLocked() {
	if !r.underived {
		return
	}

	r.underived = false
	for user, keys := range r.keys {
		if keys != nil {
			continue
		}
		r.keys[user] = r.publicKeys(user)
		for _, key := range r.keys[user] {
			r.users[key] = user
			delete(r.rejected, key)
		}
	}
}

// publicKeys returns the public key of a user for each cluster key.
func (r *keyring) publicKeys(user string) (keys []string) {
	for _, cluster := range r.cluster.All() {
		var pair clusterkey.CurvePair
		if name, isNode := strings.CutPrefix(user, nodeUser); isNode {
			pair = cluster.CurveNode(name)
		} else {
			pair = cluster.CurveClient(strings.TrimPrefix(user, clientUser))
		}

		key, err := clusterkey.CurveBytes(pair.Public)
		if err != nil {
			panic("peering: " + err.Error()) // clusterkey derives only valid keys
		}
		keys = append(keys, string(key))
	}
	return keys
}

// reject notes that a connection from an address had an unknown key.
func (r *keyring) reject(key []byte, from string) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.users[string(key)] != "" { // the key's node was admitted during the handshake
		return
	}

	now := time.Now()
	if _, noted := r.rejected[string(key)]; !noted && len(r.rejected) < maxRemembered && now.After(r.quietUntil) {
		r.rejected[string(key)] = rejection{from, now}
	}
}

// warn logs a key that was rejected warnAfter ago, unless its node has joined or left since.
func (r *keyring) warn(log *slog.Logger) {
	if from, found := r.takeStranger(); found {
		log.Warn("rejected unknown key on the message port", "from", from,
			"remedy", "admit a client with `kith clients add` or $KITH_MESSAGE_CLIENTS, and a node with the peers list", "note", "suppressing repeats for 1m")
	}
}

// takeStranger returns the address of a rejection that is due for a warning.
func (r *keyring) takeStranger() (from string, found bool) {
	r.mu.Lock()
	defer r.mu.Unlock()

	now := time.Now()
	isDue := func(e rejection) bool { return now.Sub(e.at) >= warnAfter }
	if !slices.ContainsFunc(slices.Collect(maps.Values(r.rejected)), isDue) {
		return "", false
	}

	r.deriveLocked()
	r.departed = slices.DeleteFunc(r.departed, func(d departure) bool { return now.Sub(d.at) > departureTime })
	for _, d := range r.departed {
		for _, key := range r.publicKeys(d.user) {
			delete(r.rejected, key)
		}
	}

	for key, e := range r.rejected {
		if r.added != nil && r.added.NameOf([]byte(key)) != "" {
			delete(r.rejected, key)
		} else if isDue(e) {
			clear(r.rejected)
			r.quietUntil = now.Add(warnEvery)
			return e.from, true
		}
	}
	return "", false
}
