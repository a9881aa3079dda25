package programs

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/kithtest/memnet"
)

const alphaPublic, alphaPrivate = "10.0.0.1", "192.168.0.1"

// besideAlpha is a machine in alpha's private network. It reaches alpha's public address from attached on.
type besideAlpha struct {
	*memnet.Host
	attached time.Time
}

func (h besideAlpha) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if strings.HasPrefix(addr, alphaPublic+":") {
		select {
		case <-time.After(time.Until(h.attached)):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return h.Host.Dial(ctx, strings.Replace(addr, alphaPrivate+":", alphaPublic+":", 1))
}

// restoreSeeds loses the disks of all seeds, and does what kith restore does for alpha.
func (f *fleet) restoreSeeds() {
	var backup bytes.Buffer
	f.must(f.seeds[0].Backup(f.t.Context(), &backup))
	for _, node := range f.seeds {
		f.must(node.Close())
	}

	restored := filepath.Join(f.t.TempDir(), "alpha")
	f.must(restoreAlpha(backup.Bytes(), restored))

	f.disks = map[string]*memdisk.Disk{"alpha": memdisk.New()}
	files := f.disks["alpha"].Mount()
	f.must(filepath.WalkDir(restored, func(path string, e fs.DirEntry, err error) error {
		f.must(err)
		target := filepath.Join("/state", strings.TrimPrefix(path, restored))
		if e.IsDir() {
			return files.MkdirAll(target)
		}
		data, err := os.ReadFile(path)
		f.must(err)
		return disk.WriteFile(files, target, data)
	}))
}

// alpha is restored on a machine that gets its floating address 30 s after the start. bravo shares a
// private network with it. charlie is at another site, and starts when the address works.
func TestRestoreBeforeFloatingAddress(t *testing.T) {
	runFleet(t, func(f *fleet) {
		f.restoreSeeds()
		f.network.Host(netip.MustParseAddr(alphaPrivate)).PowerOff() // silent for other sites
		attached := time.Now().Add(30 * time.Second)
		inside := func(name string, address int) kith.Config {
			cfg := f.config(name, address)
			cfg.Join += "," + alphaPrivate + ":7000"
			cfg.Network, cfg.NoBootstrap = besideAlpha{f.network.Host(fleetAddress(address)), attached}, true
			return cfg
		}

		cfg := inside("alpha", 1)
		cfg.Simulation = kith.NewSimulation(host.Simulate(f.disks["alpha"].Mount(), netip.MustParseAddr(alphaPrivate)))
		alpha, err := f.start(cfg)
		f.must(err)
		_, err = f.start(inside("bravo", 2))
		f.must(err)
		time.Sleep(time.Until(attached) + 10*time.Second)

		if got := alpha.Self().Host(); got != alphaPublic {
			f.check(fmt.Errorf("alpha is listed at %s", got))
		}
		cfg = f.config("charlie", 3)
		cfg.NoBootstrap = true
		_, err = f.start(cfg)
		f.check(err)
	})
}
