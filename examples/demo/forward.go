//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/shard"
)

// serveWeb runs in each replica. It takes HTTP requests for all tenants, whose names are the paths.
func serveWeb(node *kith.Node) (*forward.Handler, error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}

	owners := forward.Owner(node, node.Shards(tenants, tenantShards), func(r *http.Request) string { return r.URL.Path })
	go http.Serve(ln, owners)
	fmt.Println("web", ln.Addr())
	return owners, nil
}

// postEverywhere sends the same request to each replica. The tenant's owner must answer all of them.
func postEverywhere(ctx context.Context, c *cluster) (string, error) {
	const tenant = "/acme"
	var owner string
	var failure error
	err := c.await(ctx, "the owner answers at all replicas", func() bool {
		set, err := c.awaitShards(ctx)
		if err != nil {
			return false
		}

		owner = set.Shards[shard.Of(tenant, tenantShards)].Owner
		for _, r := range c.running {
			var answer string
			addr, _ := r.printed("web ")
			if answer, failure = post(ctx, "http://"+addr+tenant); answer != owner {
				return failure != nil // otherwise the shard has just moved
			}
		}
		return true
	})
	return fmt.Sprintf("its owner %s answers all %d", owner, len(c.running)), errors.Join(err, failure)
}

func post(ctx context.Context, url string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, nil)
	if err != nil {
		return "", err
	}
	request.Close = true

	reply, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer reply.Body.Close()

	body, err := io.ReadAll(reply.Body)
	if reply.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", reply.Status, body)
	}
	return string(body), err
}
