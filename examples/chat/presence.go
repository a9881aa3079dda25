package main

import (
	"context"
	"crypto/rand"
	"net/url"
	"slices"

	"github.com/kith-go/kith/kv"
)

func presencePrefix(room string) string { return "chat/present/" + url.PathEscape(room) + "/" }

// enter marks a user as present, in a key that any node can read. Call leave also after an error.
//
// The key is ephemeral, so a crash leaves nothing behind. It belongs to the same session as the
// shard. If the session is lost, the user's event stream ends with it. The page connects again, and
// the key returns.
func (rs *rooms) enter(room, user string) (leave func(), _ error) {
	key := presencePrefix(room) + rand.Text()
	_, err := rs.node.KV().Set(rs.owned, key, []byte(user), kv.Ephemeral(), kv.IfHeld(rs.shard))
	rs.wake(room)

	return func() {
		rs.node.KV().Delete(rs.owned, key)
		rs.wake(room)
	}, err
}

// present returns the sorted users of a room.
func (rs *rooms) present(ctx context.Context, room string) (users []string, _ error) {
	for entry, err := range rs.node.KV().Stale().All(ctx, presencePrefix(room)) {
		if err != nil {
			return nil, err
		}
		users = append(users, string(entry.Value))
	}

	slices.Sort(users)
	return slices.Compact(users), nil
}
