package httpapi

import (
	"context"
	"iter"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/api/httpwire"
)

// Client is a [client.Client] whose methods return the status types of package kith. It suits
// programs that run a node as well. Other programs should use package client, which links far less.
type Client struct {
	// Client has all methods that are not listed here.
	*client.Client
}

// NewClient returns a client for the API at base, like [client.New].
func NewClient(base, token string) (*Client, error) {
	c, err := client.New(base, token)
	if err != nil {
		return nil, err
	}
	return &Client{c}, nil
}

// As returns a client with this ID, like [client.Client.As].
func (c *Client) As(id string) *Client { return &Client{c.Client.As(id)} }

// Stale returns a client that reads the agent's own copy, like [client.Client.Stale].
func (c *Client) Stale() *Client { return &Client{c.Client.Stale()} }

// Status returns the state of the agent's node.
func (c *Client) Status(ctx context.Context) (Status, error) {
	status, err := converted[Status](c.Client.Status(ctx))
	return withAgreement(status), err
}

// Diagnose examines the cluster, like [client.Client.Diagnose].
func (c *Client) Diagnose(ctx context.Context) (Diagnosis, error) {
	return converted[Diagnosis](c.Client.Diagnose(ctx))
}

// DiagnoseAll examines every node of a fleet, like [client.Client.DiagnoseAll].
func (c *Client) DiagnoseAll(ctx context.Context) (Diagnosis, error) {
	return converted[Diagnosis](c.Client.DiagnoseAll(ctx))
}

// Limits returns the limits of the cluster.
func (c *Client) Limits(ctx context.Context) (kith.Limits, error) {
	limits, err := c.Client.Limits(ctx)
	return kith.Limits(limits), err
}

// SetLimits changes some limits and returns all of them, like [client.Client.SetLimits].
func (c *Client) SetLimits(ctx context.Context, changes map[string]uint64) (kith.Limits, error) {
	limits, err := c.Client.SetLimits(ctx, changes)
	return kith.Limits(limits), err
}

// Timeline returns the cluster's events after a time, like [client.Client.Timeline].
func (c *Client) Timeline(ctx context.Context, since time.Time) (Timeline, error) {
	return converted[Timeline](c.Client.Timeline(ctx, since))
}

// TimelineAll returns the events of every node of a fleet, like [client.Client.TimelineAll].
func (c *Client) TimelineAll(ctx context.Context, since time.Time) (Timeline, error) {
	return converted[Timeline](c.Client.TimelineAll(ctx, since))
}

// WatchTimeline streams the events after a time, like [client.Client.WatchTimeline].
func (c *Client) WatchTimeline(ctx context.Context, since time.Time) iter.Seq2[kith.TimelineEvent, error] {
	return func(yield func(kith.TimelineEvent, error) bool) {
		for event, err := range c.Client.WatchTimeline(ctx, since) {
			if !yield(kith.TimelineEvent(event), err) {
				return
			}
		}
	}
}

// converted returns a reply as a T, which has the same JSON form.
func converted[T, Reply any](reply Reply, err error) (result T, _ error) {
	if err == nil {
		err = httpwire.Convert(reply, &result)
	}
	return result, err
}

// Session is a [client.Session] of a [Client].
type Session struct {
	// Session has all methods that are not listed here.
	*client.Session
}

// Session opens a session, or continues one, like [client.Client.Session].
func (c *Client) Session(ctx context.Context, o SessionOptions) (*Session, error) {
	s, err := c.Client.Session(ctx, o)
	if err != nil {
		return nil, err
	}
	return &Session{s}, nil
}

// Client returns a client whose requests belong to the session, like [client.Session.Client].
func (s *Session) Client() *Client { return &Client{s.Session.Client()} }
