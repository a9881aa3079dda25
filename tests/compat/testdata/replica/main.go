// Command replica is a service with an empty Config that hands out numbers. An interrupt ends its
// work, and at SIGTERM it also leaves. With arguments, it is the server of a peers list instead.
// CLIENT in the file's name stands for the IP address that asks.
//
//	replica
//	replica ADDRESS FILE APIKEY
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/kv"
)

func main() {
	if len(os.Args) > 1 {
		log.Fatal(serveList(os.Args[1], os.Args[2], os.Args[3]))
	}

	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	working, finish := signal.NotifyContext(running, os.Interrupt)
	defer finish()

	node, err := kith.Start(running, kith.Config{})
	check(err)
	api, err := httpapi.Start(running, node, httpapi.Config{})
	check(err)
	defer api.Close()

	for ctx := context.Background(); working.Err() == nil; time.Sleep(10 * time.Millisecond) {
		fmt.Println("invoice", nextInvoice(ctx, node))

		visits, err := node.KV().Add(ctx, "visits", 1, kv.TTL(time.Hour))
		check(err)
		fmt.Println("visit", visits.Sum)
	}
	fmt.Println("idle")

	<-running.Done()
	check(errors.Join(api.Drain(), node.Leave(context.Background())))
}

// nextInvoice returns a number that is unique only as long as the lock has one holder, and no read is stale.
func nextInvoice(ctx context.Context, node *kith.Node) int {
	held, err := node.Lock("invoices").Acquire(ctx)
	check(err)

	last := 0
	entry, err := node.KV().Get(ctx, "invoices")
	if !errors.Is(err, kv.ErrNotFound) {
		check(err)
		last, err = strconv.Atoi(string(entry.Value))
		check(err)
	}

	_, err = node.KV().Set(ctx, "invoices", []byte(strconv.Itoa(last+1)), kv.IfHeld(held))
	check(errors.Join(err, held.Release(ctx)))
	return last + 1
}

func serveList(address, file, apiKey string) error {
	return http.ListenAndServe(address, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Api-Key") != apiKey {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		client, _, _ := net.SplitHostPort(r.RemoteAddr)
		http.ServeFile(w, r, strings.ReplaceAll(file, "CLIENT", client))
	}))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
