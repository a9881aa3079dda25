package httpapi

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/kith-go/kith/client"
)

// retryShards serves /retry-shards/{name}.
func (h *Handler) retryShards(w http.ResponseWriter, r *http.Request) error {
	p := parse(r, "timeout", "shards")

	var indexes []int
	if p.values.Has("shards") {
		for text := range strings.SplitSeq(p.text("shards"), ",") {
			index, err := strconv.Atoi(text)
			if err != nil {
				return invalid("the parameter shards has %q; want numbers such as 3,17", text)
			}
			indexes = append(indexes, index)
		}
	}

	ctx, err := h.readShards(r, p)
	if err != nil {
		return err
	}
	set, err := h.node.FindShards(ctx, keyOf(r))
	if err != nil {
		return err
	}

	retried, err := set.Retry(ctx, indexes...)
	if err != nil {
		return err
	}
	return reply(w, client.RetriedShards{Shards: orEmpty(retried)})
}
