package endpoint

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/redact"
	"github.com/kith-go/kith/internal/base/sockerr"
	"github.com/kith-go/kith/internal/net/connlimit"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/node/setup/locate"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// answerTimeout is longer than the time that a member spends on a request.
const answerTimeout, answerHops = 15 * time.Second, peerlist.JoinHops + late.RoundTrip

// request is a request to join, and the identity with which this node makes it.
type request struct {
	peerlist.JoinRequest
	name    string
	key     clusterkey.Key
	former  netip.AddrPort // this node's control address in its last run
	greeted []*peers.Peer  // see greet
	// clusterID is the only cluster to ask, "" for any.
	clusterID string
	// doubt returns why an accepted request may have reached another cluster. It may be nil.
	doubt func(answer) error

	patience, busyPatience time.Duration // see search
}

// continues marks r as the request of a node that was listed under its name in an earlier run.
func (r *request) continues(run locate.Run) {
	r.HasRun, r.greeted, r.clusterID = true, firstPeers(run.Base.Read, r.name), run.ClusterID
	r.former, _ = netip.ParseAddrPort(run.Entry(r.name).ControlEndpoint()) // host names are not compared
}

// answer is the reply of a member that has accepted the request.
type answer struct {
	list   *peers.Peers
	member link.Identity
	local  netip.Addr // this node's end of the connection
	advice string     // see peerlist.JoinReply
}

// send sends the request to the contacts until one accepts it. It then sets c.Joined, and also
// c.Cluster if the list does not name the cluster.
func (c *Config) send(ctx context.Context, r request, contacts []string) (answer, error) {
	contacts, err := c.usable(contacts, r.key)
	if err != nil {
		return answer{}, err
	}

	joiner, err := link.NewJoiner(link.Config{
		Network:       c.Network,
		Cluster:       c.Cluster,
		Name:          r.name,
		Incarnation:   uint64(membership.NewIncarnation(c.Host.Now(), rand.Uint64())),
		Key:           r.key,
		SameUser:      r.key.IsZero() && c.sameUser(),
		Feature:       c.Feature,
		OldestFeature: c.OldestFeature,
		Late:          late.From(ctx),
		Log:           c.Log,
	}, r.former)
	if err != nil {
		return answer{}, err
	}

	greeted := slices.DeleteFunc(slices.Clone(r.greeted), func(p *peers.Peer) bool {
		return c.checkContact(p.ControlEndpoint(), r.key) != nil
	})
	searching, done := context.WithCancel(ctx)
	var greeting sync.WaitGroup
	defer greeting.Wait()
	defer done()
	greeting.Go(func() { greet(searching, joiner, greeted) })

	s := search{
		contacts: contacts,
		network:  c.Network,
		ask: func(ctx context.Context, addr string, connected func()) attempt {
			return r.ask(ctx, joiner, addr, connected)
		},
		log:          c.Log,
		patience:     r.patience,
		busyPatience: r.busyPatience,
	}
	a, err := s.run(ctx)
	if err != nil {
		return a, err
	}

	if a.advice != "" {
		c.Log.Warn("the peers list had another node at this address", "advice", a.advice)
	}

	c.Joined = a.member.ClusterID
	if name, _ := ClusterName(c.Cluster, a.list); name != a.member.Cluster {
		c.Cluster = a.member.Cluster
	}
	return a, nil
}

// usable returns the contacts that this node may dial, or why there is none.
func (c *Config) usable(contacts []string, key clusterkey.Key) (usable []string, err error) {
	var errs []error
	for _, contact := range contacts {
		if err := c.checkContact(contact, key); err != nil {
			errs = append(errs, err)
		} else {
			usable = append(usable, contact)
		}
	}

	if len(contacts) == 0 {
		return nil, errors.New("Config.Join (--join) has no address")
	}
	if len(usable) == 0 {
		return nil, errs[0]
	}

	for _, err := range errs {
		c.Log.Warn("ignoring an address to join", "error", err)
	}
	return usable, nil
}

func (c *Config) checkContact(contact string, key clusterkey.Key) error {
	host, port, err := net.SplitHostPort(contact)
	if err == nil {
		if _, invalid := strconv.ParseUint(port, 10, 16); invalid != nil {
			err = fmt.Errorf("address %s: invalid port", contact)
		}
	}
	if err != nil {
		return fmt.Errorf("%w: give the address of a member's control port as HOST:PORT", redact.Input(err, contact))
	}

	if local := (&peers.Peer{Domain: host}).IsLoopback(); key.IsZero() && !c.Insecure && !local {
		return fmt.Errorf("%w: copy the key file of a member to this machine "+
			"and set Config.Key or $KITH_KEY_FILE (--key-file)", ErrNoKey)
	}
	return nil
}

// ask makes the request at one address.
func (r request) ask(ctx context.Context, joiner *link.Joiner, addr string, connected func()) attempt {
	conn, id, err := joiner.Dial(ctx, addr)
	if err != nil {
		return r.dialFailure(err, addr)
	}
	defer conn.Close()

	if r.isForeign(id) {
		return r.foreignFailure(id, addr)
	}
	connected()

	// The member has stated its delay in the handshake, and does not repeat it.
	ctx, cancel := context.WithTimeout(ctx, late.From(ctx).Allow(answerTimeout, answerHops))
	defer cancel()
	question, _ := json.Marshal(r.JoinRequest) // numbers and text
	text, err := link.Exchange(ctx, conn, question)
	if err != nil {
		return attempt{verdict: busy, err: &link.PeerError{Name: id.Name, Addr: addr, Err: err}}
	}

	var reply peerlist.JoinReply
	switch err := json.Unmarshal(text, &reply); {
	case err != nil || reply.Error == "" && reply.Peers == nil:
		return attempt{verdict: refused, err: fmt.Errorf("%s at %s sent a malformed answer", id.Name, addr)}
	case reply.Error == "":
		local := connlimit.Host(conn.LocalAddr().String())
		return r.accept(answer{list: reply.Peers, member: id, local: local, advice: reply.Advice})
	case reply.Later:
		return attempt{verdict: busy, err: errors.New(reply.Error)}
	case reply.Everywhere:
		return attempt{verdict: rejected, err: errors.New(reply.Error)}
	}
	return attempt{verdict: refused, err: errors.New(reply.Error)}
}

func (r request) accept(a answer) attempt {
	if a.member.ClusterID == "" { // it has become a member after the handshake
		return attempt{verdict: busy, err: fmt.Errorf("%s has not named its cluster yet", a.member.Name)}
	}
	if r.doubt != nil {
		if err := r.doubt(a); err != nil {
			return attempt{verdict: absent, err: err}
		}
	}
	return attempt{verdict: accepted, answer: a}
}

// isForeign reports whether a contact belongs to another cluster than this node's state, as happens
// when an address is reused. Such a contact must neither add this node to its list nor contest its
// name.
func (r request) isForeign(contact link.Identity) bool {
	return r.clusterID != "" && contact.ClusterID != "" && contact.ClusterID != r.clusterID
}

func (r request) foreignFailure(contact link.Identity, addr string) attempt {
	return attempt{verdict: refused, err: fmt.Errorf("%s at %s belongs to cluster %s, and this node's state to cluster %s: "+
		"correct Config.Join (--join) or, to join that cluster, move the state directory away", contact.Name, addr, contact.ClusterID, r.clusterID)}
}

// dialFailure classifies an error of the handshake.
func (r request) dialFailure(err error, addr string) attempt {
	is := func(known ...error) bool {
		return slices.ContainsFunc(known, func(k error) bool { return errors.Is(err, k) })
	}

	refusal, _ := errors.AsType[*link.Refusal](err)
	switch {
	case r.isForeign(link.RefuserOf(err)):
		return r.foreignFailure(link.RefuserOf(err), addr)
	case refusal != nil && refusal.Code == link.CodeNameTaken:
		return attempt{verdict: rejected, err: fmt.Errorf(
			"%w: the node at %s is called %s; give this one another name with Config.Name (--name)",
			membership.ErrNameTaken, refusal.Addr, r.name)}
	case refusal != nil && (refusal.Code == link.CodeNamePending || refusal.Code == link.CodeLeaving), is(link.ErrStalled):
		return attempt{verdict: busy, err: err}
	case is(link.ErrNotKith):
		return attempt{verdict: refused, err: fmt.Errorf("%w; a control port is needed, by default 1000 above the message port", err)}
	case refusal != nil, is(link.ErrWrongKey, link.ErrOnlyTheyEncrypt, link.ErrOnlyWeEncrypt, link.ErrForeignTLS, link.ErrOldRelease):
		return attempt{verdict: refused, err: err}
	case is(io.ErrUnexpectedEOF), sockerr.Reset(err): // a node that has too many handshakes closes new ones
		return attempt{verdict: busy, err: err}
	}
	return attempt{verdict: absent, err: err}
}
