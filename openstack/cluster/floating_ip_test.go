package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/openstack/cluster"
	"github.com/kith-go/kith/openstack/internal/cloudtest"
)

const webAddress = "203.0.113.7"

// newCloud returns a cloud with the floating IP and the servers alpha, bravo and charlie.
func newCloud() *cloudtest.Cloud {
	cloud := cloudtest.New()
	cloud.AddFloatingIP(webAddress, "web address")
	for i, name := range kithtest.Names(3) {
		cloud.AddPort(name, fixedIP(i+1))
	}
	return cloud
}

// service records which nodes serve.
type service struct {
	cloud *cloudtest.Cloud
	begun chan string

	mu      sync.Mutex // guards the fields below
	serving string
	faults  []string
}

func (s *service) serve(ctx context.Context, name string) error {
	s.mu.Lock()
	if s.serving != "" {
		s.faults = append(s.faults, name+" serves together with "+s.serving)
	}
	s.serving = name
	if port := s.cloud.FloatingIP(webAddress).PortID; port == nil || *port != "port-"+name {
		s.faults = append(s.faults, name+" serves without the address")
	}
	s.mu.Unlock()
	s.begun <- name
	<-ctx.Done()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.serving = ""
	return nil
}

func (s *service) check(t *testing.T) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, fault := range s.faults {
		t.Error(fault)
	}
}

// TestFloatingIPFollowsLeader: each leader has the address before it serves. The nodes lead in another order than they
// have joined.
func TestFloatingIPFollowsLeader(t *testing.T) {
	long.Test(t)
	cloud := newCloud()
	cloud.Intercept = func(http.ResponseWriter, *http.Request) bool {
		time.Sleep(20 * time.Millisecond) // as slow as a real one
		return false
	}
	client := login(t, cloud)
	s := &service{cloud: cloud, begun: make(chan string, 10)}
	c := kithtest.Start(t, 3, kithtest.Options{})
	var wg sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	defer wg.Wait()
	defer cancel()
	join := func(node *kith.Node) {
		ip := cluster.FloatingIP{Client: client, Address: webAddress, FixedIP: fixedIP(int(node.Self().PID)), Logger: logger(t)}
		wg.Go(func() {
			ip.Lead(ctx, node, "web", func(ctx context.Context) error { return s.serve(ctx, node.Name()) }, group.ByPID(1))
		})
		c.Await(node.Name()+" has joined", func() bool {
			members, err := node.Group("web").Members(ctx)
			return err == nil && strings.Contains(fmt.Sprint(members), node.Name())
		})
	}
	join(c.Node("charlie"))
	join(c.Node("bravo"))
	join(c.Node("alpha"))
	for _, leader := range []string{"charlie", "alpha", "bravo", "alpha"} {
		select {
		case name := <-s.begun:
			if name != leader {
				t.Fatalf("%s leads, want %s", name, leader)
			}
		case <-time.After(time.Minute):
			t.Fatalf("%s does not lead", leader)
		}
		killed := time.Now()
		c.Kill(leader)
		c.Await("another leader", func() bool { return len(s.begun) > 0 })
		t.Logf("%v after the end of %s", time.Since(killed), leader)
		join(c.Restart(leader))
	}
	ip := cloud.FloatingIP(webAddress)
	if len(ip.Associations) < 4 || !strings.HasPrefix(ip.Description, "web address kith-token=") {
		t.Errorf("the address is %+v", ip)
	}
	s.check(t)
}

// refusing is the connection of a server that may not change the network.
type refusing struct{ *cloudtest.Cloud }

func (c refusing) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodPut {
		return c.Cloud.RoundTrip(r)
	}
	return &http.Response{StatusCode: http.StatusForbidden, Header: http.Header{}, Body: http.NoBody, Request: r}, nil
}

// TestLeaderWithoutAddress: a leader that cannot get the address lets another node lead.
func TestLeaderWithoutAddress(t *testing.T) {
	cloud := newCloud()
	s := &service{cloud: cloud, begun: make(chan string, 10)}
	c := kithtest.Start(t, 2, kithtest.Options{})
	var wg sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	defer wg.Wait()
	defer cancel()
	lead := func(node *kith.Node, ip cluster.FloatingIP) {
		ip.Address, ip.FixedIP, ip.Logger = webAddress, fixedIP(int(node.Self().PID)), logger(t)
		wg.Go(func() {
			ip.Lead(ctx, node, "web", func(ctx context.Context) error { return s.serve(ctx, node.Name()) })
		})
	}
	alpha, bravo := c.Node("alpha"), c.Node("bravo")
	lead(alpha, cluster.FloatingIP{Client: loginThrough(t, cloud, refusing{cloud})})
	c.Await("alpha has tried to get the address", func() bool {
		holder, err := bravo.KV().Get(ctx, "floating-ip/"+webAddress)
		return err == nil && string(holder.Value) == "alpha"
	})
	lead(bravo, cluster.FloatingIP{Client: login(t, cloud)})
	if name := <-s.begun; name != "bravo" {
		t.Errorf("%s serves", name)
	}
	s.check(t)
}

// TestLateAssociation: a leader is paused before its request arrives. Meanwhile another one has got the address, and
// keeps it.
func TestLateAssociation(t *testing.T) {
	cloud := newCloud()
	client := login(t, cloud)
	ip := func(n int) cluster.FloatingIP {
		return cluster.FloatingIP{Client: client, Address: webAddress, FixedIP: fixedIP(n)}
	}
	arrived, resume := make(chan bool), make(chan bool)
	var second atomic.Bool
	cloud.Intercept = func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPut && !second.Swap(true) {
			close(arrived)
			<-resume
		}
		return false
	}
	late := make(chan error)
	go func() { late <- ip(1).Associate(t.Context(), 5) }()
	<-arrived
	if err := ip(2).Associate(t.Context(), 9); err != nil {
		t.Fatal(err)
	}
	close(resume)
	err := <-late
	if stale, ok := errors.AsType[*lock.StaleTokenError](err); !ok || stale.Token != 5 || stale.Highest != 9 {
		t.Errorf("the late leader got %v", err)
	}
	if err := ip(2).Associate(t.Context(), 9); err != nil {
		t.Errorf("the same holder again: %v", err)
	}
	now := cloud.FloatingIP(webAddress)
	if *now.PortID != "port-bravo" || now.Description != "web address kith-token=9" || len(now.Associations) != 1 {
		t.Errorf("the address is %+v", now)
	}
	if err := ip(3).Associate(t.Context(), 10); err != nil || *cloud.FloatingIP(webAddress).PortID != "port-charlie" {
		t.Errorf("the next holder: %v", err)
	}
}

func TestAssociateErrors(t *testing.T) {
	cloud := newCloud()
	client := login(t, cloud)
	for _, tt := range []struct {
		ip   cluster.FloatingIP
		want string
	}{
		{cluster.FloatingIP{Client: client, Address: "203.0.113.8", FixedIP: fixedIP(1)}, "no such address"},
		{cluster.FloatingIP{Client: client, Address: webAddress, FixedIP: "10.0.0.9"}, "0 ports"},
		{cluster.FloatingIP{Client: client, Address: webAddress}, "3 ports"},
	} {
		if err := tt.ip.Associate(t.Context(), 1); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("the error is %v, want %q", err, tt.want)
		}
	}
	cloud.IgnoreIfMatch()
	ip := cluster.FloatingIP{Client: client, Address: webAddress, FixedIP: fixedIP(1)}
	if err := ip.Associate(t.Context(), 1); err == nil || !strings.Contains(err.Error(), "revision-if-match") {
		t.Errorf("without conditional updates the error is %v", err)
	}
}
