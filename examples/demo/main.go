//go:build unix

// Command demo demonstrates kith: replicas of a small program form a cluster on this machine. The
// demo kills, stops and restarts them, and finally replaces them all, while the cluster keeps
// working. After each step the demo waits until the effect is visible everywhere, and prints how long
// that took. Run it with "make demo".
//
// The program that the replicas run is in replica.go; the steps of the demo are in steps.go.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// stepTimeout allows for the longest step on a busy machine: settleShards takes up to twice the time
// between two kills.
const stepTimeout = 2 * time.Minute

func main() {
	if len(os.Args) == 5 && os.Args[1] == "replica" {
		if err := runReplica(os.Args[2], os.Args[3], os.Args[4]); err != nil {
			log.Fatal(err)
		}
		return
	}

	keep := flag.Bool("keep", false, "keep the directory with the peers file, the state and the logs")
	flag.Parse()
	// SIGPIPE comes when nothing reads the output any more, as in "demo | head -1".
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	defer stop()
	if err := run(ctx, os.Stdout, steps, *keep); err != nil {
		log.Fatal("demo: ", err)
	}
}

// run runs the steps in order. It then stops all processes, and deletes their files unless keep is
// set.
func run(ctx context.Context, out io.Writer, steps []step, keep bool) error {
	dir, err := os.MkdirTemp("", "kith-demo-")
	if err != nil {
		return err
	}
	if keep {
		fmt.Fprintf(out, "files: %s\n", dir)
	} else {
		defer os.RemoveAll(dir)
	}
	c := newCluster(dir)
	defer c.close()

	began := time.Now()
	for _, s := range steps {
		fmt.Fprintf(out, "%-47s ", s.title)
		stepBegan := time.Now()
		stepCtx, cancel := context.WithTimeoutCause(ctx, stepTimeout, errors.New("timed out"))
		result, err := s.do(stepCtx, c)
		cancel()
		if ctx.Err() != nil {
			return errors.New("interrupted")
		}
		if err != nil {
			fmt.Fprintln(out, "FAILED")
			c.printLogs(out)
			return fmt.Errorf("%s: %w", s.title, err)
		}
		fmt.Fprintf(out, "%s (%v)\n", result, time.Since(stepBegan).Round(time.Millisecond))
	}
	fmt.Fprintf(out, "done in %v\n", time.Since(began).Round(100*time.Millisecond))
	return nil
}
