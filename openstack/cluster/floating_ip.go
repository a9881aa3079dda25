package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack/common/extensions"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/extensions/layer3/floatingips"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/openstack"
	"github.com/kith-go/kith/peers"
)

const (
	// associateTimeout is how long a leader tries to get the floating IP before it lets another node
	// lead. That node may be able to reach the cloud.
	associateTimeout = 10 * time.Second
	// leadDelay is how long such a leader waits before it joins the group again.
	leadDelay = 2 * time.Second
	// keyPrefix is the prefix of the keys that record which node has a floating IP.
	keyPrefix = "floating-ip/"
	// ifMatch is the extension of the network service that makes updates conditional on a revision. All releases since
	// 2017 have it.
	ifMatch = "revision-if-match"
)

// FloatingIP is a floating IP of the project that follows the leader of a group. Client and Address are required.
//
// Its description contains kith-token=N, where N grows with each leader: a node that was paused and is not the leader
// any more cannot get the address back. The rest of the description stays as it is.
type FloatingIP struct {
	Client  *openstack.Client
	Address string // such as 203.0.113.7
	// FixedIP is the address of this server in its network. By default, Lead takes the node's address from the peers
	// list.
	FixedIP string
	// Network is the name or ID of this server's network. It is needed only if ports in several
	// networks have FixedIP, and neither this machine's MAC addresses nor the routers identify a
	// single port.
	Network string
	// Logger receives failures of Lead. Nil means slog.Default().
	Logger *slog.Logger
}

// Node is the subset of *kith.Node's methods that [FloatingIP.Lead] uses.
type Node interface {
	Name() string
	Self() *peers.Peer
	Group(name string, options ...group.Option) *group.Group
	KV() *kv.Store
}

// Lead joins a group and runs fn while this node is its leader and has the floating IP. It does what
// [group.Group.Lead] does, and associates the address with this server before each run of fn. If
// that fails for ten seconds, another node leads, and this node joins the group again.
//
// The address stays where it is when fn returns, until the next leader takes it. The key floating-ip/ADDRESS contains
// the name of the node.
//
// Lead fails as group.Group.Lead does. Before this node joins the group, Lead also fails if it cannot find the address
// or the port of this server. It is also an error if FixedIP has another floating IP of the same network that kith
// does not manage: the cloud allows only one, and Lead does not take it away.
func (f FloatingIP) Lead(ctx context.Context, node Node, name string, fn func(context.Context) error, options ...group.Option) error {
	f.FixedIP = cmp.Or(f.FixedIP, node.Self().Host())
	logger := cmp.Or(f.Logger, slog.Default())
	port, err := f.port(ctx)
	if err != nil {
		return f.wrap(err)
	}
	for {
		var failure error
		err := node.Group(name, options...).Lead(ctx, 1, func(ctx context.Context) error {
			if failure = f.follow(ctx, node, port); failure != nil {
				return failure
			}
			return fn(ctx)
		})
		if failure == nil || ctx.Err() != nil {
			return err
		}
		logger.Warn("the leader cannot get the floating IP: another node may lead", "group", name, "address", f.Address, "error", failure)
		if !wakeup.Sleep(ctx, leadDelay) {
			return context.Cause(ctx)
		}
	}
}

// Leader returns a function for Replica.Lead of package replica, with one leader. It associates the address with this
// server, and then calls fn. If it cannot get the address, it fails, so that another replica leads. Unlike with
// [FloatingIP.Lead] in Replica.Go, no error stops the replica.
func (f FloatingIP) Leader(node Node, fn func(context.Context) error) func(context.Context) error {
	f.FixedIP = cmp.Or(f.FixedIP, node.Self().Host())
	return func(ctx context.Context) error {
		finding, cancel := context.WithTimeout(ctx, associateTimeout)
		defer cancel()

		port, err := f.port(finding)
		if err == nil {
			err = f.follow(ctx, node, port)
		}
		if err != nil {
			return f.wrap(err)
		}
		return fn(ctx)
	}
}

// follow associates the address with the leader's port.
func (f FloatingIP) follow(ctx context.Context, node Node, port string) error {
	ctx, cancel := context.WithTimeout(ctx, associateTimeout)
	defer cancel()
	// The revision of a write that only the leader can make grows with each leader.
	token, err := node.KV().Set(ctx, keyPrefix+f.Address, []byte(node.Name()), kv.IfHeld(group.MemberOf(ctx)))
	if err != nil {
		return err
	}
	return f.associate(ctx, port, uint64(token))
}

// Associate associates the address with this server, unless a holder with a higher token has had the
// address. In that case the error contains a *lock.StaleTokenError. Associate is for programs that
// are not nodes, such as the commands of kith run, which find the token in $KITH_TOKEN. FixedIP is
// required. Do not use it for an address that Lead is used for.
//
// Associate blocks until the network service has confirmed the association, or until ctx ends. If
// the address already has this token and this server, nothing is changed.
func (f FloatingIP) Associate(ctx context.Context, token uint64) error {
	port, err := f.port(ctx)
	if err == nil {
		err = f.associate(ctx, port, token)
	}
	return f.wrap(err)
}

func (f FloatingIP) wrap(err error) error {
	if err != nil {
		err = fmt.Errorf("cluster: floating IP %s: %w", f.Address, err)
	}
	return err
}

// port returns the ID of this server's port. It also checks for the other conditions that would make
// associate fail permanently.
func (f FloatingIP) port(ctx context.Context) (string, error) {
	client, err := f.Client.Service(ctx, "network")
	if err != nil {
		return "", err
	}
	err = extensions.Get(ctx, client, ifMatch).Err
	if gophercloud.ResponseCodeIs(err, http.StatusNotFound) {
		return "", fmt.Errorf("the network service lacks the extension %s, so two leaders could overwrite each other's changes", ifMatch)
	}
	if err != nil {
		return "", err
	}

	ip, err := f.get(ctx, client)
	if err != nil {
		return "", err
	}
	port, err := f.findPort(ctx, client, ip)
	if err != nil {
		return "", err
	}

	// Another address that kith manages is no obstacle, because it moves away when its group gets
	// another leader.
	other, err := f.rival(ctx, client, ip, port)
	if err == nil && other != nil && !tokenText.MatchString(other.Description) {
		err = occupied(other)
	}
	return port, err
}

// rival returns the other floating IP that prevents an association of ip with a port, or nil.
func (f FloatingIP) rival(
	ctx context.Context, client *gophercloud.ServiceClient, ip *floatingips.FloatingIP, port string,
) (*floatingips.FloatingIP, error) {
	found, err := listFloatingIPs(ctx, client, floatingips.ListOpts{PortID: port})
	for _, other := range found {
		sameAddress := other.PortID == port && (other.FixedIP == f.FixedIP || f.FixedIP == "")
		if sameAddress && other.ID != ip.ID && other.FloatingNetworkID == ip.FloatingNetworkID {
			return &other, nil
		}
	}
	return nil, err
}

func occupied(other *floatingips.FloatingIP) error {
	return fmt.Errorf("%w: the fixed address %s already has the floating IP %s, and the cloud allows only one: "+
		"disassociate it, or give the port %s a second fixed address and use that",
		openstack.ErrConflict, other.FixedIP, other.FloatingIP, other.PortID)
}

func listFloatingIPs(ctx context.Context, client *gophercloud.ServiceClient, opts floatingips.ListOpts) ([]floatingips.FloatingIP, error) {
	pages, err := floatingips.List(client, opts).AllPages(ctx)
	if err != nil {
		return nil, err
	}
	return floatingips.ExtractFloatingIPs(pages)
}

func (f FloatingIP) get(ctx context.Context, client *gophercloud.ServiceClient) (*floatingips.FloatingIP, error) {
	if f.Address == "" { // the filter would match any address
		return nil, errors.New("no address is given")
	}

	found, err := listFloatingIPs(ctx, client, floatingips.ListOpts{FloatingIP: f.Address})
	switch {
	case err != nil:
		return nil, err
	case len(found) == 0:
		return nil, errors.New("the project has no such address")
	case len(found) > 1:
		return nil, fmt.Errorf("the project has this address in %d networks", len(found))
	}
	return &found[0], nil
}

// associate compares the tokens and updates the address on the condition that nothing has changed in between.
func (f FloatingIP) associate(ctx context.Context, port string, token uint64) error {
	client, err := f.Client.Service(ctx, "network")
	if err != nil {
		return err
	}
	for {
		ip, err := f.get(ctx, client)
		if err != nil {
			return err
		}
		highest, description := fence(ip.Description, token)
		if token < highest {
			return fmt.Errorf("%w; if the cluster was created anew, remove the token from the description of the address", &lock.StaleTokenError{Token: token, Highest: highest})
		}
		if token == highest && ip.PortID == port {
			return nil
		}
		err = floatingips.Update(ctx, client, ip.ID, floatingips.UpdateOpts{
			PortID: &port, FixedIP: f.FixedIP, Description: &description, RevisionNumber: &ip.RevisionNumber,
		}).Err
		if gophercloud.ResponseCodeIs(err, http.StatusConflict) {
			if other, _ := f.rival(ctx, client, ip, port); other != nil { // otherwise the cloud's reply is more informative
				return occupied(other)
			}
		}
		if !gophercloud.ResponseCodeIs(err, http.StatusPreconditionFailed) {
			return err
		}
	}
}

var tokenText = regexp.MustCompile(`\bkith-token=(\d+)\b`)

// fence returns the token in a description, 0 if there is none, and the description with the new token.
func fence(description string, token uint64) (former uint64, fenced string) {
	text := "kith-token=" + strconv.FormatUint(token, 10)
	match := tokenText.FindStringSubmatchIndex(description)
	if match == nil {
		return 0, strings.TrimSpace(description + " " + text)
	}
	former, _ = strconv.ParseUint(description[match[2]:match[3]], 10, 64) // the text has only digits; an overflow yields the highest number
	return former, description[:match[0]] + text + description[match[1]:]
}
