package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/peers"
)

// localReplica is a replica of the flag -local.
type localReplica struct {
	name string
	port uint16 // of its node
	addr string // of the application
}

var localReplicas = []localReplica{
	{"alpha", 6001, "localhost:8080"},
	{"bravo", 6002, "localhost:8081"},
	{"charlie", 6003, "localhost:8082"},
}

// runLocal runs replicas in this process, until ctx ends or one stops. Then it deletes their data.
func runLocal(ctx context.Context, replicas []localReplica, maxNotes int) error {
	dir, err := os.MkdirTemp("", "webapp")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	list := new(peers.Peers)
	for i, r := range replicas {
		list.Peers = append(list.Peers, &peers.Peer{PID: uint32(i + 1), Name: r.name, IPAddr: "127.0.0.1", Port: r.port})
	}
	clusterKey, key := kith.NewKey(), make([]byte, 32)
	rand.Read(key)

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	fmt.Println("Accounts and notes are forgotten when this program stops.")
	var running sync.WaitGroup
	errs := make([]error, len(replicas))
	for i, r := range replicas {
		fmt.Printf("%s: http://%s\n", r.name, r.addr)
		running.Go(func() {
			defer cancel()
			errs[i] = run(ctx, config{
				node:      kith.Config{Name: r.name, Peers: list, Key: clusterKey, Dir: filepath.Join(dir, r.name)},
				addr:      r.addr,
				key:       key,
				maxNotes:  maxNotes,
				plainHTTP: true,
				temporary: true,
			})
		})
	}
	running.Wait()
	return errors.Join(errs...)
}
