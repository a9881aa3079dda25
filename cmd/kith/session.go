package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/phrase"
)

const (
	// closeTimeout is how long closing a session may take.
	closeTimeout = 5 * time.Second
	// A session reserves 1/graceShare of its TTL for ending jobs.
	graceShare = 4
)

// sessionFlags are the flags of commands that hold something.
type sessionFlags struct {
	name string
	ttl  time.Duration
}

func (sf *sessionFlags) add(a *app, f *pflag.FlagSet) {
	sf.ttl = client.DefaultSessionTTL
	f.StringVar(&sf.name, "name", "", "the name that others see (default $KITH_NAME, else the host's name)")
	timeFlag(f, &sf.ttl, "ttl", "how long the cluster waits for a holder that does not answer, a `time` such as 5s (default "+sf.ttl.String()+")")
	a.agentFlags(f)
}

// session is a session with the cluster, and what it takes to open it again.
type session struct {
	*client.Session
	name  string // of the holder
	agent agentAddress
	grace time.Duration
}

// openSession opens a session.
func (a *app) openSession(ctx context.Context, sf sessionFlags) (*session, error) {
	agent, err := a.agentAddress()
	if err != nil {
		return nil, err
	}
	c, err := a.clientAt(agent)
	if err != nil {
		return nil, err
	}
	if sf.ttl == 0 {
		return nil, usageError(errors.New("--ttl must be longer than 0"))
	}
	s := &session{name: cmp.Or(sf.name, a.getenv("KITH_NAME"), hostName()), agent: agent, grace: sf.ttl / graceShare}
	s.Session, err = c.Session(ctx, client.SessionOptions{TTL: sf.ttl, Grace: s.grace})
	if err != nil {
		c.Close()
		return nil, err
	}
	return s, nil
}

func hostName() string {
	name, err := os.Hostname()
	if err != nil {
		return "localhost"
	}
	return name
}

// close closes the session, and releases all that it holds.
func (s *session) close(ctx context.Context, a *app) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	if err := s.Close(ctx); err != nil {
		a.note("kith: %s\nothers may have to wait until the session expires", phrase.Error(err))
	}
	s.Client().Close()
}

// lost returns the error for a lock or a membership that the session has lost.
func lost(what, name string, cause error) error {
	if errors.Is(cause, client.ErrRevoked) {
		return fmt.Errorf("the %s %q was revoked", what, name)
	}
	return fmt.Errorf("the %s %q is lost: %w", what, name, cause)
}

// env returns the environment of jobs.
func (s *session) env(more ...string) []string {
	return slices.Concat([]string{"KITH_NAME=" + s.name, "KITH_CLIENT_ID=" + s.ID()}, s.agent.env(), more)
}
