package servers

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/kith-go/kith/bench/harness"
)

// StartNATS starts a NATS server and waits until it accepts connections.
func StartNATS(opts *server.Options) (stop func(), err error) {
	srv, err := server.NewServer(opts)
	if err != nil {
		return nil, err
	}
	srv.ConfigureLogger()
	srv.Start()
	stop = func() { srv.Shutdown(); srv.WaitForShutdown() }
	if !srv.ReadyForConnections(harness.StartTimeout) {
		stop()
		return nil, errors.New("nats: not ready for connections")
	}
	return stop, nil
}

// StartJetStream starts the server s.Node of a JetStream cluster with default settings. With syncs, it
// syncs each write before it acknowledges it, and otherwise every two minutes.
func StartJetStream(s harness.Spec, syncs bool) (stop func(), err error) {
	self := s.Members[s.Node]
	var routes []string
	for _, m := range s.Members {
		routes = append(routes, "nats://"+m.PeerAddr())
	}
	interval := ""
	if syncs {
		interval = ", sync_interval: always"
	}
	conf := fmt.Sprintf(`
server_name: %s
listen: %q
jetstream { store_dir: %q%s }
cluster { name: bench, listen: %q, routes: [%s] }
`, self.Name, self.ClientAddr(), self.Dir, interval, self.PeerAddr(), strings.Join(routes, ", "))

	path := self.Dir + ".conf"
	if err := os.WriteFile(path, []byte(conf), 0o644); err != nil {
		return nil, err
	}
	opts, err := server.ProcessConfigFile(path)
	if err != nil {
		return nil, err
	}
	opts.NoSigs = true
	return StartNATS(opts)
}
