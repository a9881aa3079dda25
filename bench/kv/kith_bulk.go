//go:build !baseline

package main

import (
	"context"

	kithclient "github.com/kith-go/kith/client"
)

var _ bulkConn = libraryConn{}

func (c libraryConn) list(ctx context.Context, prefix string) (int, error) {
	page, err := c.library.List(ctx, prefix, "", 0)
	return len(page.Entries), err
}

func (c libraryConn) get(ctx context.Context, key string) error {
	_, err := c.library.Get(ctx, key)
	return err
}

func (c libraryConn) set(ctx context.Context, key string, value []byte) error {
	_, err := c.library.Set(ctx, key, value, kithclient.WriteOptions{})
	return err
}

func (c libraryConn) commit(ctx context.Context, key string, value []byte) error {
	_, err := c.library.Commit(ctx, kithclient.Txn{Then: []kithclient.TxnOp{{Put: &key, Value: new(kithclient.Value(value))}}})
	return err
}
