// Command site is a replica of a web service that runs all requests on its leader. It leaves at an interrupt.
//
//	site NAME ADDRESS
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log"
	"net/http"
	"os"
	"os/signal"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/transport"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	node, err := kith.Start(ctx, kith.Config{Name: os.Args[1], PeersPath: "peers.json", Observer: true, SessionTTL: 30 * time.Second})
	if err != nil {
		log.Fatal(err)
	}

	leaders := node.Group("site")
	front := forward.Leader(node, leaders, forward.MaxWait(time.Minute))
	go leaders.Lead(context.Background(), 1, func(ctx context.Context) error { return front.Serve(ctx, router(node.Name())) })
	node.Handle("echo", func(_ context.Context, m transport.Message) (transport.Message, error) { return m, nil })

	server := &http.Server{Addr: os.Args[2], Handler: withCall(node, outer(front)), Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	go func() { log.Fatal(server.ListenAndServe()) }()

	<-ctx.Done()
	if err := node.Leave(context.Background()); err != nil {
		log.Fatal(err)
	}
}

// withCall answers /call with the node that has answered a call to the leader, and the headers that it saw.
func withCall(node *kith.Node, next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/call" {
			next.ServeHTTP(w, r)
			return
		}
		reply, err := node.Call(r.Context(), "echo", nil, transport.LeaderOf("site"))
		fmt.Fprint(w, reply.Peer, " ", len(reply.Header), " ", err)
	}
}

// outer is the middleware that the query selects.
func outer(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Query().Get("outer") {
		case "limit":
			r.Body = http.MaxBytesReader(w, r.Body, 100_000)
		case "timeout":
			http.NewResponseController(w).SetReadDeadline(time.Now().Add(100 * time.Millisecond))
		case "parse":
			r.PostFormValue("token")
		case "recover":
			defer func() { recover() }()
		}
		next.ServeHTTP(w, r)
	}
}

func router(name string) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/name", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, name) })
	mux.HandleFunc("/upload", upload)
	mux.HandleFunc("/impatient", func(w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).SetReadDeadline(time.Now().Add(100 * time.Millisecond))
		upload(w, r)
	})
	mux.HandleFunc("/form", form)
	mux.HandleFunc("/download", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Trailer", "Parts")
		w.Write(make([]byte, 1<<20))
		w.Header().Set("Parts", "1")
	})
	mux.HandleFunc("/abort", func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, "part")
		w.(http.Flusher).Flush()
		panic(http.ErrAbortHandler)
	})
	mux.HandleFunc("/wait", wait)
	mux.HandleFunc("/duplex", duplex)
	mux.HandleFunc("/socket", socket)
	return mux
}

func upload(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		w.WriteHeader(http.StatusRequestEntityTooLarge)
	} else if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
	} else {
		fmt.Fprint(w, crc32.ChecksumIEEE(body), r.Trailer["Parts"])
	}
}

func form(w http.ResponseWriter, r *http.Request) {
	err := r.ParseForm()
	if err == nil {
		err = r.ParseMultipartForm(1 << 20)
	}
	if err != nil && !errors.Is(err, http.ErrNotMultipart) {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	fmt.Fprint(w, "name=", r.PostForm["name"])
}

// wait begins a reply, and prints when its context has ended.
func wait(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", r.FormValue("type"))
	io.WriteString(w, "part")
	w.(http.Flusher).Flush()

	<-r.Context().Done()
	fmt.Println(r.Proto, r.FormValue("type"), "moved:", errors.Is(context.Cause(r.Context()), forward.ErrMoved))
}

// duplex echoes lines until an empty one, and closes the body before its end.
func duplex(w http.ResponseWriter, r *http.Request) {
	defer r.Body.Close()
	control := http.NewResponseController(w)
	control.EnableFullDuplex()
	for lines := bufio.NewScanner(r.Body); control.Flush() == nil && lines.Scan() && lines.Text() != ""; {
		fmt.Fprintln(w, lines.Text())
	}
}

// socket upgrades as a WebSocket library does, and echoes lines until an empty one.
func socket(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Connection", "Upgrade")
	w.Header().Set("Upgrade", "websocket")
	w.WriteHeader(http.StatusSwitchingProtocols)
	conn, buffers, err := http.NewResponseController(w).Hijack()
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()

	for lines := bufio.NewScanner(buffers); lines.Scan() && lines.Text() != ""; {
		fmt.Fprintln(conn, lines.Text())
	}
}
