package client

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/kith-go/kith/kithtype"
)

// Limits returns the limits of the cluster.
func (c *Client) Limits(ctx context.Context) (limits kithtype.Limits, err error) {
	_, err = c.decode(ctx, request{op: "get limits", path: "/limits"}, &limits)
	return limits, err
}

// SetLimits changes some limits, and returns all of them. The keys of changes are the JSON field
// names of [kithtype.Limits]. 0 restores a default. For an unknown name or a value out of range the
// error is [kv.ErrInvalid].
func (c *Client) SetLimits(ctx context.Context, changes map[string]uint64) (limits kithtype.Limits, err error) {
	body, err := json.Marshal(changes)
	if err == nil {
		r := request{
			op:     "set limits",
			method: http.MethodPut,
			path:   "/limits",
			body:   body,
		}
		_, err = c.decode(ctx, r, &limits)
	}
	return limits, err
}

// Backup writes a copy of the replicated state to w, as kith.Node.Backup does. It blocks until the
// copy is complete, ctx ends, or the agent is silent for the time of [WithStreamTimeout].
func (c *Client) Backup(ctx context.Context, w io.Writer) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	resp, err := c.open(ctx, request{op: "back up", path: "/backup"})
	if err != nil {
		return err
	}
	defer resp.close()

	if _, err := io.Copy(w, timedReader{resp.Body, c.silence, cancel}); err != nil {
		return fmt.Errorf("kith: the backup from %s is incomplete: %w", resp.from.base, causeOr(ctx, err))
	}
	return nil
}

// timedReader cancels a request if one read of its reply exceeds a limit.
type timedReader struct {
	body   io.Reader
	limit  time.Duration
	cancel context.CancelCauseFunc
}

func (r timedReader) Read(p []byte) (int, error) {
	timer := time.AfterFunc(r.limit, func() { r.cancel(silence{"no data for", r.limit}) })
	defer timer.Stop()
	return r.body.Read(p)
}

// Leader is the reply to POST /leader.
type Leader struct {
	// Leader is the name of the leader, "" if there is none.
	Leader string `json:"leader"`
}

// TransferLeader makes the voter with this name the leader, or any other voter if name is "", and
// returns the name of the leader. See kith.Node.TransferLeader.
func (c *Client) TransferLeader(ctx context.Context, name string) (leader string, err error) {
	var now Leader
	r := request{
		op:         "transfer leadership",
		name:       name,
		method:     http.MethodPost,
		path:       "/leader",
		repeatable: name != "",
	}

	if name != "" {
		r.query = url.Values{"name": {name}}
	}
	_, err = c.decode(ctx, r, &now)
	return now.Leader, err
}
