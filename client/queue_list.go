package client

import (
	"context"
	"iter"
	"net/url"
)

// Locks streams the locks that are held and whose names begin with prefix, sorted by name. Each has
// its first ten slots, without their data. A long list is fetched in pages, each as of its own
// moment. An error ends the stream.
func (c *Client) Locks(ctx context.Context, prefix string) iter.Seq2[Queue, error] {
	return c.queues(ctx, request{op: "list locks", name: prefix, path: "/locks"})
}

// Groups is [Client.Locks] for the groups that have members.
func (c *Client) Groups(ctx context.Context, prefix string) iter.Seq2[Queue, error] {
	return c.queues(ctx, request{op: "list groups", name: prefix, path: "/groups"})
}

// queues streams the queues whose names begin with the name of the request.
func (c *Client) queues(ctx context.Context, list request) iter.Seq2[Queue, error] {
	return func(yield func(Queue, error) bool) {
		for r, after := list, ""; ; {
			r.query = url.Values{}
			if r.name != "" {
				r.query.Set("prefix", r.name)
			}
			if after != "" {
				r.query.Set("after", after)
			}
			if c.stale {
				r.query.Set("stale", "true")
			}

			var page struct {
				Queues []Queue `json:"queues"`
				Next   string  `json:"next"`
			}
			if _, err := c.decode(ctx, r, &page); err != nil {
				yield(Queue{}, err)
				return
			}

			for _, q := range page.Queues {
				if !yield(q, nil) {
					return
				}
			}
			if page.Next <= after { // the last page has ""
				return
			}
			after = page.Next
		}
	}
}
