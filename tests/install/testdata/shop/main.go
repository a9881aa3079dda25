// Command shop is a replica without any configuration. With an argument, it is a list server for the
// files in that directory instead.
package main

import (
	"context"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
)

func main() {
	if len(os.Args) > 1 {
		log.Fatal(serveLists(os.Args[1]))
	}
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	node, err := kith.Start(ctx, kith.Config{})
	if err != nil {
		return err
	}
	defer node.Close()

	api, err := httpapi.Start(ctx, node, httpapi.Config{})
	if err != nil {
		return err
	}
	defer api.Close()

	<-ctx.Done()
	return nil
}

// serveLists requires an API key for URLs with the query "private".
func serveLists(dir string) error {
	files := http.FileServer(http.Dir(dir))
	return http.ListenAndServe("10.1.0.254:80", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.RawQuery == "private" && r.Header.Get("X-Api-Key") != "sesame" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		files.ServeHTTP(w, r)
	}))
}
