package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// RetriedShards is the reply to POST /retry-shards/{name}.
type RetriedShards struct {
	// Shards are the indexes of the shards in quarantine that are tried now, sorted.
	Shards []int `json:"shards"`
}

// RetryShards ends the pause of the given quarantined shards, or of all quarantined shards if you
// name none, as shard.Set.Retry does. It returns the selected shards that are in quarantine, and
// does not wait for their trials. Errors match shard.ErrNoWorkers, or shard.ErrInvalid for an index
// that the set does not have.
func (c *Client) RetryShards(ctx context.Context, name string, indexes ...int) ([]int, error) {
	r := request{op: "retry shards", name: name, method: http.MethodPost, path: namePath("/retry-shards/", name), repeatable: true}

	var list []string
	for _, index := range indexes {
		list = append(list, strconv.Itoa(index))
	}
	if list != nil {
		r.query = url.Values{"shards": {strings.Join(list, ",")}}
	}

	var retried RetriedShards
	_, err := c.decode(ctx, r, &retried)
	return retried.Shards, err
}
