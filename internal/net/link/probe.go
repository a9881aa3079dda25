package link

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"slices"
)

// AskIdentity asks the node at a control port for its identity, for a program that is not a node.
// Of cfg it uses Network, Cluster, Name, Key and Late. The name must not belong to a node. It
// blocks as Dial does, and returns its errors. With Late, a host that accepts the connection gets
// the additional time of a busy node at once.
func AskIdentity(ctx context.Context, cfg Config, addr string) (Identity, error) {
	l, err := newLink(cfg)
	if err != nil {
		return Identity{}, err
	}
	defer l.cancel(ErrClosed)
	l.self = Identity{Cluster: cfg.Cluster, Name: cfg.Name, Addr: netip.AddrPortFrom(netip.IPv4Unspecified(), 0)}
	if cfg.Late != nil {
		l.slow.add(addr)
	}
	_, id, err := l.Dial(ctx, Call{Addr: addr, Purpose: Probe})
	return id, err
}

// Failure is why a node cannot be reached.
type Failure string

const (
	// FailureRefused: the host answers, and no program listens at the port.
	FailureRefused Failure = "refused"
	// FailureSilent: nothing answers. The host is down, or a firewall drops the packets.
	FailureSilent Failure = "silent"
	// FailureKey: the node has another cluster key, or only one of the two has one.
	FailureKey Failure = "key"
	// FailureProgram: another program listens at the port.
	FailureProgram Failure = "program"
	// FailureOther: see the text of the error.
	FailureOther Failure = "other"
)

// FailureOf classifies an error of Dial, "" for nil.
func FailureOf(err error) Failure {
	is := func(known ...error) bool {
		return slices.ContainsFunc(known, func(k error) bool { return errors.Is(err, k) })
	}
	switch {
	case err == nil:
		return ""
	case Refused(err):
		return FailureRefused
	case is(ErrWrongKey, ErrOnlyTheyEncrypt, ErrOnlyWeEncrypt, ErrForeignTLS):
		return FailureKey
	case is(ErrNotKith):
		return FailureProgram
	case TimedOut(err), is(context.DeadlineExceeded, os.ErrDeadlineExceeded, errSlowHandshake):
		return FailureSilent
	}
	return FailureOther
}
