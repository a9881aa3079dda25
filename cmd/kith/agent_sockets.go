package main

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/spf13/pflag"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/gateway/unixsocket"
)

// socketOptions are the flags of kith agent for functions at unix sockets.
type socketOptions struct {
	dir, http string
	open      bool
	timeLimit time.Duration
}

func (o *socketOptions) addFlags(f *pflag.FlagSet) {
	f.StringVar(&o.dir, "socket-dir", "", "offer functions at unix sockets in this `directory`, and the tasks of providers there to the cluster")
	f.StringVar(&o.http, "socket-http", "", "with --socket-dir, accept requests to functions over HTTP at `host:port`")
	f.BoolVar(&o.open, "socket-open", false, "let other users and machines call all functions through --socket-dir and --socket-http, without authentication")
	timeFlag(f, &o.timeLimit, "socket-timeout", "`time` that functions may take that are called through --socket-dir (default "+unixsocket.DefaultTimeLimit.String()+")")
}

// serve serves functions at unix sockets until ctx ends, if a flag asks for that. The returned
// context ends when the calls in progress have finished, and the agent must run until then. wait
// ends the gateway and returns its error.
func (o *socketOptions) serve(ctx context.Context, node *kith.Node, log *slog.Logger) (running context.Context, wait func() error) {
	if *o == (socketOptions{}) {
		return ctx, func() error { return nil }
	}
	serving, stop := context.WithCancel(ctx)
	running, ended := context.WithCancel(context.WithoutCancel(ctx))
	result := make(chan error, 1)
	go func() {
		defer ended()
		result <- o.run(serving, node, log)
	}()
	return running, func() error {
		stop()
		return <-result
	}
}

func (o *socketOptions) run(ctx context.Context, node *kith.Node, log *slog.Logger) error {
	var ln net.Listener
	if o.http != "" {
		var err error
		if ln, err = new(net.ListenConfig).Listen(ctx, "tcp", o.http); err != nil {
			return fmt.Errorf("--socket-http: %w", err)
		}
		if addr, ok := ln.Addr().(*net.TCPAddr); ok && o.open && !addr.IP.IsLoopback() {
			log.Warn("other machines can call all functions without authentication", "address", ln.Addr().String())
		}
	}
	if err := unixsocket.Serve(ctx, node, unixsocket.Options{Dir: o.dir, HTTP: ln, Open: o.open, TimeLimit: o.timeLimit, Logger: log}); err != nil {
		return fmt.Errorf("--socket-dir: %w", err)
	}
	return nil
}
