package programs

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/transport"
)

// writesPeers lets a node of a fleet write a peers file below the working directory.
func writesPeers(f *fleet, cfg *kith.Config) {
	f.must(os.MkdirAll(cfg.Name, 0o700))
	cfg.WritePeers, cfg.PeersPath = true, filepath.Join(cfg.Name, "peers.json")
}

// handWritten is writesPeers with a first file of the operator. hostField has a verb for the seed's number.
func handWritten(hostField string) func(*fleet, *kith.Config) {
	return func(f *fleet, cfg *kith.Config) {
		writesPeers(f, cfg)
		if _, err := os.Stat(cfg.PeersPath); err == nil {
			return
		}

		entry := func(n int) string {
			return fmt.Sprintf(`{"pid": %d, "name": %q, "port": 6000, %s}`, n, nodeNames[n-1], fmt.Sprintf(hostField, n))
		}
		list := fmt.Appendf(nil, `{"replicas": [%s, %s, %s]}`, entry(1), entry(2), entry(3))
		f.must(os.WriteFile(cfg.PeersPath, list, 0o600))
	}
}

// restartSeeds stops all seeds, and starts them again.
func (f *fleet) restartSeeds() {
	for _, node := range f.seeds {
		f.must(node.Close())
	}
	f.startSeeds()
}

// checkCharlie checks that alpha lists charlie at a host and reaches it, and reports what kith doctor says.
func (f *fleet) checkCharlie(want string) {
	time.Sleep(20 * time.Second)
	entry, err := f.seeds[0].Peers().Get("charlie")
	if f.must(err); entry.Host() != want {
		f.check(fmt.Errorf("charlie is listed at %s, not at %s", entry.Host(), want))
	}

	ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
	defer cancel()
	_, err = f.seeds[0].Request(ctx, "charlie", transport.SubjectPing, nil)
	f.check(err)

	findings, err := doctor(ctx, f.seeds[0])
	f.must(err)
	f.note(func(r *report) { r.Findings = append(r.Findings, findings...) })
}

// Each node runs in a container, and is listed at the address of its host.
func TestWrittenFilesBehindNAT(t *testing.T) {
	runFleetWith(t, func(f *fleet, cfg *kith.Config) {
		handWritten(`"ip_address": "10.0.0.%d"`)(f, cfg)
		cfg.Simulation = kith.NewSimulation(host.Simulate(f.disks[cfg.Name].Mount(), netip.MustParseAddr("172.17.0.2")))
	}, func(f *fleet) {
		f.restartSeeds()
		f.checkCharlie("10.0.0.3")
	})
}

func TestWrittenFilesWithHostNames(t *testing.T) {
	runFleetWith(t, func(f *fleet, cfg *kith.Config) {
		handWritten(`"domain": "app-%d.test"`)(f, cfg)
		for n := 1; n <= len(f.seeds); n++ {
			f.network.AddName(fmt.Sprintf("app-%d.test", n), fleetAddress(n))
		}
	}, func(f *fleet) {
		f.must(f.seeds[2].Close())
		cfg := f.config("charlie", 13)
		f.network.AddName("app-3.test", fleetAddress(13))
		_, err := f.start(cfg)
		f.must(err)
		f.checkCharlie("app-3.test")
	})
}

// The operator moves a machine and back again, and edits the files each time.
func TestWrittenFilesEditedForMove(t *testing.T) {
	runFleetWith(t, writesPeers, func(f *fleet) {
		for _, n := range []int{13, 3} {
			address := fleetAddress(n).String()
			f.must(f.seeds[2].Close())
			for _, path := range []string{"alpha/peers.json", "charlie/peers.json"} {
				list, err := peers.LoadFrom(path)
				f.must(err)
				f.must(list.Update("charlie", func(p *peers.Peer) { p.IPAddr = address }))
				f.must(list.Dump(path))
			}

			node, err := f.start(f.config("charlie", n))
			f.must(err)
			f.seeds[2] = node
			f.checkCharlie(address)
		}
	})
}

// A machine is listed at the address of its VPN, and once starts with only that of its LAN.
func TestWrittenFilesWithLateVPN(t *testing.T) {
	runFleetWith(t, handWritten(`"ip_address": "10.0.0.%d"`), func(f *fleet) {
		const vpn, lan = 3, 13
		for _, address := range []int{vpn, lan, vpn} {
			f.must(f.seeds[2].Close())
			machine := host.Simulate(f.disks["charlie"].Mount(), fleetAddress(lan))
			if address == vpn {
				machine.Addresses = append(machine.Addresses, fleetAddress(vpn))
			}
			cfg := f.config("charlie", address)
			cfg.Simulation = kith.NewSimulation(machine)

			node, err := kith.Start(f.t.Context(), cfg)
			f.must(err)
			defer node.Close()
			f.seeds[2] = node
			time.Sleep(10 * time.Second)
		}
		f.checkCharlie("10.0.0.3")
	})
}
