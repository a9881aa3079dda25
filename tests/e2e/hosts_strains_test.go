//go:build linux

package e2e

import (
	"bytes"
	"context"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/kith-go/kith/tests/check"
)

// strains leave all hosts sound.
var strains = []fault{
	{"burst", (*hosts).burst},
	{"far node", func(c *hosts, rng *rand.Rand) string {
		_, follower := c.leaderAndFollower(rng)
		return c.moveFar(follower)
	}},
}

// burst writes 20 MiB at once, which leaves a follower with a link of 32 Mbit/s five seconds behind.
// All hosts keep acquiring locks, so a larger backlog would hold up its own grants for too long.
func (c *hosts) burst(rng *rand.Rand) string {
	leader, follower := c.leaderAndFollower(rng)
	c.sh("tc qdisc add dev %s root tbf rate 32mbit burst 128k latency 100ms", follower)
	c.heals = append(c.heals, func() { c.sh("tc qdisc del dev %s root", follower) })

	ctx, cancel := context.WithTimeout(c.T.Context(), patience)
	defer cancel()
	op := check.Op{Kind: check.Set, Key: "burst", Value: strings.Repeat("x", 512<<10)}
	for range 40 {
		if err := c.Client(leader).Do(ctx, op).Err; err != nil {
			c.T.Errorf("burst through %s: %v", leader, err)
			break
		}
	}
	return leader + " to " + follower
}

// farDelay is half of the longest round trip that docs/design/promises.md calls slow, not failed.
const farDelay = 150 * time.Millisecond

// moveFar delays the traffic of a host until endFaults. Not every kernel has netem, so the host
// moves to a bridge of its own, and the test carries the frames between the two bridges.
func (c *hosts) moveFar(name string) string {
	c.sh("ip link add far type bridge; ip link set far up")
	near, far := c.openTap("bridge"), c.openTap("far")

	var carriers sync.WaitGroup
	carriers.Go(func() { carryLate(near, far) })
	carriers.Go(func() { carryLate(far, near) })
	c.sh("ip link set %s master far", name)

	// BBR would go on sizing the windows of the old connections for round trips of microseconds.
	c.sh("ip netns exec %s ss -K -t dst 10.77.0.0/16 >/dev/null 2>&1", name)

	c.heals = append(c.heals, func() {
		c.sh("ip link set %s master bridge; ip link del far", name)
		near.Close()
		far.Close()
		carriers.Wait()
	})
	return name
}

// openTap adds a port to a bridge until the file is closed. Each read or write is one frame.
func (c *hosts) openTap(bridge string) *os.File {
	c.T.Helper()
	request, err := unix.NewIfreq("tap-" + bridge)
	if err != nil {
		c.T.Fatal(err)
	}
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)

	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		c.T.Fatalf("open /dev/net/tun: %v", err)
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		unix.Close(fd)
		c.T.Fatalf("create %s: %v", request.Name(), err)
	}

	c.sh("ip link set %s master %s up", request.Name(), bridge)
	return os.NewFile(uintptr(fd), request.Name())
}

// carryLate copies each frame after farDelay, until from is closed.
func carryLate(from, to *os.File) {
	type frame struct {
		data []byte
		due  time.Time
	}
	frames := make(chan frame, 1<<14)

	var writer sync.WaitGroup
	defer writer.Wait()
	defer close(frames)
	writer.Go(func() {
		for f := range frames {
			time.Sleep(time.Until(f.due))
			to.Write(f.data) // an error is a lost frame
		}
	})

	for buffer := make([]byte, 2048); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		frames <- frame{bytes.Clone(buffer[:n]), time.Now().Add(farDelay)}
	}
}
