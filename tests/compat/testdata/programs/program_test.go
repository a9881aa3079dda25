package programs

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/kithtest/memnet"
)

// program is a cluster of three nodes in virtual time, which alpha leads at first. charlie must run
// when the program ends.
type program struct {
	*kithtest.Cluster
	*recorder

	started []*kith.Node // including those that have stopped
}

// run runs main, and reports its calls, its costs, and what kith doctor says afterwards.
func run(t *testing.T, main func(*program)) {
	options := kithtest.Options{
		Logger:     slog.New(slog.DiscardHandler),
		Conditions: memnet.Conditions{Delay: time.Millisecond},
		Patience:   time.Minute,
	}
	kithtest.Virtual(t, 3, options, func(t *testing.T, c *kithtest.Cluster) {
		p := &program{Cluster: c, recorder: record(t), started: c.Nodes()}
		for _, node := range c.Nodes() {
			p.must(node.Ready(t.Context()))
		}
		time.Sleep(3 * time.Second)
		p.must(c.Node("alpha").TransferLeader(t.Context(), "alpha"))
		time.Sleep(3 * time.Second)

		p.forget()
		main(p)
		time.Sleep(15 * time.Second) // for work in the background, and for findings to appear

		sent, written := p.bytes()
		findings, err := doctor(t.Context(), c.Node("charlie"))
		p.must(err)
		p.note(func(r *report) { r.Sent, r.Written, r.Findings = r.Sent+sent, r.Written+written, findings })
	})
}

// bytes returns how much all nodes have sent and written.
func (p *program) bytes() (sent, written int64) {
	network := p.Network().Stats()
	total := network.StreamBytesSent + network.PacketBytesSent
	if kith.Version == "0.13.0" { // its virtual nodes have another network for messages
		for _, node := range p.started {
			for _, peer := range node.MessageStats().Peers {
				total += peer.BytesOut
			}
		}
	}
	return int64(total), memdisk.Written.Load()
}

// forget discards the calls and costs so far, such as those during a fault.
func (p *program) forget() {
	sent, written := p.bytes()
	p.note(func(r *report) { *r, p.total = report{Sent: -sent, Written: -written}, 0 })
}

// doctor returns the findings that make kith doctor fail.
func doctor(ctx context.Context, node *kith.Node) (findings []string, _ error) {
	c, err := clientOf(node)
	if err != nil {
		return nil, err
	}

	diagnosis, err := c.Diagnose(ctx)
	for _, f := range diagnosis.Findings {
		if !diagnosis.Healthy && f.Level != client.LevelOK {
			findings = append(findings, f.Text)
		}
	}
	return findings, err
}

// clientOf returns a client of a node's HTTP API.
func clientOf(node *kith.Node) (*client.Client, error) {
	const token = "the-token-of-all-programs"
	handler := httpapi.New(node, httpapi.Options{Token: token})
	return client.New("127.0.0.1:2033", token, client.WithTransport(server{handler}))
}

func (p *program) client(name string) *client.Client {
	c, err := clientOf(p.Node(name))
	p.must(err)
	return c
}

// server serves HTTP requests without sockets, which virtual time lacks.
type server struct{ handler http.Handler }

func (s server) RoundTrip(sent *http.Request) (*http.Response, error) {
	received := sent.Clone(sent.Context())
	received.RemoteAddr = "127.0.0.1:40000"

	recorder := httptest.NewRecorder()
	s.handler.ServeHTTP(recorder, received)
	response := recorder.Result()
	response.Request = sent
	return response, nil
}

// leave stops a node in order, and records how long that takes.
func (p *program) leave(name string) { p.timeStop(func() { p.Leave(name) }) }

func (p *program) timeStop(stop func()) {
	begun := time.Now()
	stop()
	p.note(func(r *report) { r.Stop = max(r.Stop, time.Since(begun)) })
}

// restart starts a node again, and waits until it is ready.
func (p *program) restart(name string) {
	p.started = append(p.started, p.Restart(name))
	p.must(p.Node(name).Ready(p.t.Context()))
}

// observe starts an observer.
func (p *program) observe(name string) { p.started = append(p.started, p.AddObserver(name)) }

// cutOff isolates a node from now on, for so long.
func (p *program) cutOff(name string, d time.Duration) {
	p.Partition([]string{name})
	time.AfterFunc(d, p.Heal)
}

// deploy calls setUp for each node, in the order of their names.
func (p *program) deploy(setUp func(name string)) {
	for _, node := range p.Nodes() {
		setUp(node.Name())
		time.Sleep(100 * time.Millisecond)
	}
}

// rollOut restarts alpha and bravo, one after the other. It calls setUp for each new process.
func (p *program) rollOut(setUp func(name string)) {
	for _, name := range []string{"alpha", "bravo"} {
		time.Sleep(3 * time.Second)
		p.leave(name)
		p.restart(name)
		setUp(name)
	}
	time.Sleep(3 * time.Second)
}

// takeover calls stop, and records how long it takes from then until resume has succeeded. resume
// starts a moment earlier, like a standby that waits already.
func (p *program) takeover(stop func(), resume func(context.Context) error) {
	ctx, cancel := context.WithTimeout(p.t.Context(), 2*time.Minute)
	defer cancel()

	stopAt, resumed := time.Now().Add(20*time.Millisecond), make(chan struct{})
	go func() {
		defer close(resumed)
		p.check(resume(ctx))
		p.note(func(r *report) { r.Takeover = max(r.Takeover, time.Since(stopAt)) })
	}()

	time.Sleep(time.Until(stopAt))
	stop()
	<-resumed
}
