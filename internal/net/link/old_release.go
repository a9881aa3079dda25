package link

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
)

// tooOldVersion is the handshake version of release 0.2.0. Nodes do not talk to that release, but
// both sides must learn why. Its incarnations are hexadecimal, so neither side can decode the whole
// handshake of the other.
const tooOldVersion = 1

const upgradeAll = "which cannot work together: stop all nodes of 0.2.0, then start the new release on their state directories"

// ErrOldRelease means that the other node runs release 0.2.0. It is wrapped in a *PeerError.
var ErrOldRelease = errors.New("it runs kith 0.2.0 and this node a later release, " + upgradeAll)

// errNoWelcome means that the other side closed the connection after the hello, without an answer.
var errNoWelcome = fmt.Errorf("the connection was closed during the handshake: %w", io.ErrUnexpectedEOF)

// decodeTooOld returns the name and the code of the refusal in a handshake of release 0.2.0, and
// false for any other one.
func decodeTooOld(body []byte) (handshake, bool) {
	var old struct {
		Version int    `json:"v"`
		Name    string `json:"name"`
		Refused *struct {
			Code Code `json:"code"`
		} `json:"refused"`
	}
	if json.Unmarshal(body, &old) != nil || old.Version != tooOldVersion {
		return handshake{}, false
	}

	f := handshake{Version: old.Version}
	f.Name = old.Name
	if old.Refused != nil {
		f.Refused = &Refusal{Code: old.Refused.Code}
	}
	return f, true
}

// isTooOld reports whether release 0.2.0 runs at an address. That release does not answer a hello
// whose incarnation it cannot decode, so this one has none. It has no address either: later releases
// refuse it without any effect.
func (l *Link) isTooOld(ctx context.Context, addr string) bool {
	self := l.identity()
	_, _, err := l.dial(ctx, Identity{Cluster: self.Cluster, Name: self.Name}, Call{Addr: addr, Purpose: Probe})
	return errors.Is(err, ErrOldRelease)
}

// oldNodes are the control addresses at which this node has found release 0.2.0. Their packets are
// dropped. Gossip has not changed, so these nodes would otherwise list this one as alive, and their
// status would not show the refusal. The zero value is empty, and safe for concurrent use.
type oldNodes struct {
	addrs sync.Map // of netip.AddrPort
}

// dialled records the result of a handshake.
func (o *oldNodes) dialled(to net.Addr, result error) {
	addr, err := addrPort(to)
	switch {
	case err != nil:
	case errors.Is(result, ErrOldRelease):
		o.addrs.Store(addr, true)
	case result == nil:
		o.forget(addr)
	}
}

func (o *oldNodes) forget(addr netip.AddrPort) { o.addrs.Delete(addr) }

func (o *oldNodes) has(addr netip.AddrPort) bool {
	_, ok := o.addrs.Load(addr)
	return ok
}
