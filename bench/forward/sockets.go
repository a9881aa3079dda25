package main

import (
	"context"
	"strings"
	"syscall"
	"time"

	"golang.org/x/net/websocket"

	"github.com/kith-go/kith/bench/harness"
)

// spareFiles is how many open files a process needs beside the WebSockets.
const spareFiles = 500

// holdSockets opens WebSockets through the first replica to the second. It fails unless POSTs take the
// same way meanwhile, and each socket then echoes a message.
func (b *bench) holdSockets(ctx context.Context) error {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return err
	}
	sockets := make([]*websocket.Conn, min(uint64(b.sockets), uint64(files.Cur)-spareFiles))
	defer func() {
		for _, s := range sockets {
			if s != nil {
				s.Close()
			}
		}
	}()

	before, err := b.memory()
	if err != nil {
		return err
	}
	url := b.url(0, "kith", b.replicas[1].Key)
	err = harness.Parallel(16, len(sockets), func(_, i int) (err error) {
		sockets[i], err = websocket.Dial("ws"+strings.TrimPrefix(url, "http"), "", url)
		return err
	})
	if err != nil {
		return err
	}
	after, err := b.memory()
	if err != nil {
		return err
	}

	if err := harness.Parallel(callers, 2000, func(int, int) error { return b.post(ctx, url) }); err != nil {
		return err
	}
	if err := harness.Parallel(16, len(sockets), func(_, i int) error { return echo(sockets[i]) }); err != nil {
		return err
	}

	b.report.AddMetric(idleSockets, "sockets", b.kith, float64(len(sockets)))
	for i, where := range []string{"entry", "owner"} {
		b.report.AddMetric("memory of a WebSocket at the "+where, "KiB", b.kith, float64(after[i]-before[i])/1024/float64(len(sockets)))
	}
	return nil
}

func echo(s *websocket.Conn) error {
	s.SetDeadline(time.Now().Add(harness.RecoveryTimeout))
	if _, err := s.Write([]byte("x")); err != nil {
		return err
	}
	_, err := s.Read(make([]byte, 1))
	return err
}

// memory returns the bytes that the first two replicas use.
func (b *bench) memory() (sizes [2]int64, err error) {
	for i, server := range b.cluster.Servers[:2] {
		if err = server.GC(); err != nil {
			break
		}
		if sizes[i], err = harness.AnonMemory(server.PID()); err != nil {
			break
		}
	}
	return sizes, err
}
