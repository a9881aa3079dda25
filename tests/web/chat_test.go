//go:build unix

package web

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/peers"
)

// startChat starts three replicas of examples/chat, and returns them and their URLs by name.
func startChat(t *testing.T) (map[string]*process.Process, map[string]string) {
	dir := t.TempDir()
	program, path := filepath.Join(dir, "chat"), filepath.Join(dir, "peers.json")
	build := exec.Command("go", "-C", "../..", "build", "-o", program, "./examples/chat")
	build.Env = append(os.Environ(), "CGO_ENABLED=0") // shares the build of "make test"
	process.Run(t, build)

	list := new(peers.Peers)
	for i, name := range []string{"alpha", "bravo", "charlie"} {
		port := ports.Reserve(t)
		list.Peers = append(list.Peers, &peers.Peer{PID: uint32(i + 1), Name: name, IPAddr: "127.0.0.1", Port: port, ControlPort: port + ports.ControlOffset})
	}
	if err := list.Dump(path); err != nil {
		t.Fatal(err)
	}

	replicas, urls := make(map[string]*process.Process), make(map[string]string)
	for _, p := range list.Peers {
		addr := ports.Addr(t)
		cmd := exec.Command(program, "-name", p.Name, "-http", addr)
		cmd.Dir, cmd.Env = dir, []string{"PEERS_PATH=" + path, "HOME=" + dir, "STATE_DIRECTORY=" + dir}
		replicas[p.Name], urls[p.Name] = process.Start(t, cmd), "http://"+addr
	}
	for _, url := range urls {
		wait.NoError(t, func() error { _, err := http.Head(url); return err })
	}
	return replicas, urls
}

// say sends a message. Like a user, it tries again if the page reports a failure.
func (b *tab) say(text string) {
	b.t.Helper()
	b.is(fmt.Sprintf(`document.querySelector("#text").value = %q`, text))
	b.await(`document.querySelector("#text").value === "" || document.querySelector("#send").click()`)
}

// TestChat: users on different replicas talk, and are present again after the owner of their room
// has lost its session.
func TestChat(t *testing.T) {
	long.Test(t)
	browser := startBrowser(t)
	replicas, urls := startChat(t)

	ann := open(t, browser, urls["alpha"]+"/?user=ann")
	bob := open(t, browser, urls["bravo"]+"/?user=bob")
	ann.say("hello <b>bob</b>")
	bob.awaitText("#messages", "ann: hello <b>bob</b>")
	ann.awaitText("#present", "ann, bob")

	var owner string
	wait.Until(t, "the page names the owner", func() bool { owner = ann.text("#owner"); return replicas[owner] != nil })
	witness := ann
	if owner == "alpha" {
		witness = bob
	}
	replicas[owner].Signal(syscall.SIGSTOP)
	witness.await(fmt.Sprintf(`![%q, ""].includes(document.querySelector("#owner").innerText)`, owner))
	replicas[owner].Signal(syscall.SIGCONT)

	bob.say("still here")
	for _, user := range []*tab{ann, bob} {
		user.awaitText("#messages", "ann: hello <b>bob</b>\nbob: still here")
		user.awaitText("#present", "ann, bob")
	}
	ann.screenshots("chat")

	bob.is(`location = "/?user=bob&room=other"`)
	ann.await(`document.querySelector("#present").innerText === "ann"`)
}
