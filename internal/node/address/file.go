package address

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/node/setup/endpoint"
	"github.com/kith-go/kith/internal/raft/statedir"
	"github.com/kith-go/kith/peers"
)

const (
	// savePause is how long changes are collected, and saveRetry the time after a failed one.
	savePause = time.Second
	saveRetry = 10 * time.Second
)

// File has the addresses at which the nodes have run, for a start at which DNS is down or stale,
// or the list is wrong. They are hints, and the node can do without them.
type File struct {
	endpoint.Memory
	// Peers are the control addresses of the other nodes that have host names, by name.
	Peers map[string]netip.AddrPort `json:"peers,omitempty"`

	fs   disk.FS
	path string // "" without a state directory
}

// LoadFile reads the file of a state directory, which is "" if there is none. A missing or
// damaged file is empty.
func LoadFile(fs disk.FS, dir string) File {
	if dir == "" {
		return File{}
	}

	empty := File{fs: fs, path: filepath.Join(dir, statedir.AddressesFile)}
	file, err := fs.Open(empty.path)
	if err != nil {
		return empty
	}
	defer file.Close()

	loaded := empty
	if json.NewDecoder(io.NewSectionReader(file, 0, 1<<20)).Decode(&loaded) != nil {
		return empty
	}
	return loaded
}

func (f File) encode() []byte {
	text, _ := json.Marshal(f) // addresses and text
	return text
}

// saveAddresses keeps the address file up to date, until ctx ends.
func (k Keeper) saveAddresses(ctx context.Context) {
	saved := k.Addresses
	if saved.path == "" {
		return
	}

	// Addresses that this run may not dial are not saved again. Otherwise a copy of a state directory
	// would store them beside its own confirmed address, and dial the original cluster in its next run.
	saved.Answered = k.Endpoint.FormerContacts()

	// A node that stops just after its first connections must know them, too.
	defer func() { k.save(&saved) }()

	for {
		var retry <-chan time.Time
		if !k.save(&saved) {
			retry = time.After(saveRetry)
		}

		select {
		case <-k.Link.Addresses().Changed():
		case <-k.addressChanged:
			continue // the peers file is about to get that address, which must not look edited after a crash
		case <-retry:
		case <-ctx.Done():
			return
		}

		if !wakeup.Sleep(ctx, savePause) {
			return
		}
	}
}

// save writes the present addresses if they differ from saved, and reports whether the file has them.
func (k Keeper) save(saved *File) bool {
	next := *saved
	next.Memory = k.Endpoint.Remember(saved.Memory)
	next.Peers, next.Answered = make(map[string]netip.AddrPort), make(map[string]netip.AddrPort)
	for _, p := range k.List.Get().Peers {
		if addr := k.Link.Addresses().Latest(p.Name); addr.IsValid() && hasHostName(p) {
			next.Peers[p.Name] = addr
		}

		addr := cmp.Or(k.Link.Addresses().Reached(p.Name), saved.Answered[p.Name])
		if addr.IsValid() && !addr.Addr().IsLoopback() && k.Endpoint.IsStated() {
			next.Answered[p.Name] = addr
		}
	}

	text := next.encode()
	if bytes.Equal(text, saved.encode()) {
		return true
	}
	if err := disk.WriteFile(next.fs, next.path, text); err != nil {
		k.Log.Debug("cannot save the addresses of the peers", "error", err)
		return false
	}

	*saved = next
	return true
}

// hasHostName reports whether a peer is found through DNS.
func hasHostName(p *peers.Peer) bool {
	_, err := netip.ParseAddr(p.Host())
	return err != nil && !p.IsLoopback()
}
