package httpapi_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
)

// A program serves the API of its node. Then the command kith, and programs in any language, can
// use the cluster.
func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	defer useTemporaryStateDirectory()()

	// Without a peers file, the node is a cluster of one.
	node, err := kith.Start(ctx, kith.Config{Standalone: true, PeersPath: "none.json"})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Leave(context.Background())

	// Without a token of your own, Start makes one, which the command kith finds by itself.
	api, err := httpapi.Start(ctx, node, httpapi.Config{Options: httpapi.Options{Token: "example-token"}})
	if err != nil {
		log.Fatal(err)
	}
	defer api.Close()

	if _, err := node.KV().Set(ctx, "motd", []byte("good morning")); err != nil {
		log.Fatal(err)
	}

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, api.URL()+"/data/motd", nil)
	if err != nil {
		log.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer example-token")

	response, err := http.DefaultClient.Do(request)
	if err != nil {
		log.Fatal(err)
	}
	defer response.Body.Close()

	fmt.Println(response.Status)
	io.Copy(os.Stdout, response.Body)
	// Output:
	// 200 OK
	// good morning
}

// useTemporaryStateDirectory hides the example's node from the commands of this machine. Programs
// do not need that.
func useTemporaryStateDirectory() (undo func()) {
	dir, err := os.MkdirTemp("", "kith")
	if err != nil {
		log.Fatal(err)
	}

	former := os.Getenv("STATE_DIRECTORY")
	os.Setenv("STATE_DIRECTORY", dir)
	return func() {
		os.Setenv("STATE_DIRECTORY", former)
		os.RemoveAll(dir)
	}
}
