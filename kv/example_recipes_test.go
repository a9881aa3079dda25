package kv_test

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/kith-go/kith/kv"
)

// A code that works once, as in a link that resets a password. Of several callers that redeem it,
// only one gets the user.
func ExampleStore_Commit_singleUseCode() {
	ctx, store := context.Background(), exampleStore()

	// Names of keys appear in logs, so the name has only a hash of the code.
	key := func(code string) string { return fmt.Sprintf("codes/%x", sha256.Sum256([]byte(code))) }

	code := rand.Text()
	if _, err := store.Set(ctx, key(code), []byte("ann"), kv.TTL(10*time.Minute)); err != nil {
		fmt.Println(err)
		return
	}

	for range 2 {
		used, err := store.Commit(ctx, kv.Txn().Then(kv.OpGet(key(code)), kv.OpDelete(key(code))))
		switch {
		case err != nil:
			fmt.Println(err)
		case used.Results[0].Found:
			fmt.Printf("welcome, %s\n", used.Results[0].Value)
		default:
			fmt.Println("the code is unknown, used or expired")
		}
	}
	// Output:
	// welcome, ann
	// the code is unknown, used or expired
}

// Each replica runs this loop to clear its cache: once at the start, and again after each Fire. A
// replica that was cut off clears its cache when it returns.
func ExampleEvent_cache() {
	ctx, cancel := context.WithCancel(context.Background())
	changed := exampleStore().Event("prices")

	cleared := make(chan string)
	go func() {
		defer close(cleared)
		seen, err := changed.Revision(ctx)
		for ; err == nil; seen, err = changed.Wait(ctx, seen) {
			cleared <- "cleared" // clear your cache here
		}
	}()
	fmt.Println(<-cleared)

	// On any replica, after a change of the database:
	if _, err := changed.Fire(ctx); err != nil {
		fmt.Println(err)
	}
	fmt.Println(<-cleared)

	cancel()
	<-cleared
	// Output:
	// cleared
	// cleared
}
