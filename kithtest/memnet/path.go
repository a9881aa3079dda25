package memnet

import (
	"encoding/binary"
	"math/rand/v2"
	"net/netip"
	"time"
)

// Conditions describe what happens to traffic between hosts, in each direction. With the zero value
// nothing is lost and everything arrives at once. Values out of range are clamped.
type Conditions struct {
	// Loss is the probability, 0 to 1, that a packet is lost. A lost segment of a stream is sent
	// again and arrives late; a Loss of 1 holds streams as a cut does.
	Loss float64

	// Delay is added to all traffic. Each packet also gets a random extra delay of up to Jitter. So
	// packets can overtake each other; segments of a stream cannot.
	Delay, Jitter time.Duration

	// Duplicate is the probability, 0 to 1, that a packet which is not lost arrives twice, each copy
	// with its own jitter. It does not affect streams.
	Duplicate float64

	// Bandwidth is the number of bytes a second that all packets and streams of one direction share.
	// Traffic beyond that rate is delayed. 0 means no limit.
	Bandwidth int
}

func (c Conditions) clamped() Conditions {
	return Conditions{
		Loss:      min(max(c.Loss, 0), 1),
		Delay:     max(c.Delay, 0),
		Jitter:    max(c.Jitter, 0),
		Duplicate: min(max(c.Duplicate, 0), 1),
		Bandwidth: max(c.Bandwidth, 0),
	}
}

// pair identifies a directed path.
type pair struct{ from, to netip.Addr }

// path is one direction between two hosts. From a host to itself it is always perfect.
type path struct {
	pair
	net    *Network
	random random        // for packets
	dials  uint64        // number of streams dialled along it
	free   time.Duration // when everything sent so far has left, if the bandwidth is limited
}

// pathLocked returns the path between two addresses, which need not belong to hosts.
func (n *Network) pathLocked(from, to netip.Addr) *path {
	key := pair{from, to}
	if n.paths[key] == nil {
		n.paths[key] = &path{pair: key, net: n, random: newRandom(n.seed, key)}
	}
	return n.paths[key]
}

func (p *path) conditions() Conditions {
	if p.from == p.to {
		return Conditions{}
	}

	c, ok := p.net.own[p.pair]
	if !ok {
		c = p.net.conditions
	}
	if limit, ok := p.net.filters.bandwidth[p.pair]; ok {
		c.Bandwidth = limit
	}
	return c
}

func (p *path) cut() bool {
	return p.from != p.to && (p.net.cutLocked(p.pair) || p.net.filters.rejecting[p.to])
}

// blocked reports whether nothing gets through.
func (p *path) blocked() bool { return p.conditions().Loss >= 1 || p.cut() }

// transmit returns how long n more bytes take to leave.
func (p *path) transmit(n int) time.Duration {
	bandwidth := p.conditions().Bandwidth
	if bandwidth == 0 {
		return 0
	}
	now := p.net.now()
	p.free = max(p.free, now) + time.Duration(n)*time.Second/time.Duration(bandwidth)
	return p.free - now
}

// random is a source of random decisions.
type random struct{ pcg rand.PCG }

func newRandom(seed uint64, p pair, stream ...uint64) random {
	for _, addr := range []netip.Addr{p.from, p.to} {
		b := addr.As16()
		seed = mix(seed, binary.BigEndian.Uint64(b[:8]))
		seed = mix(seed, binary.BigEndian.Uint64(b[8:]))
	}
	for _, s := range stream {
		seed = mix(seed, s)
	}
	return random{pcg: *rand.NewPCG(seed, mix(seed, 0))}
}

// mix adds v to a hash (the finalizer of splitmix64). It must not change: a seed that found a fault must find it again.
func mix(hash, v uint64) uint64 {
	hash += v + 0x9e3779b97f4a7c15
	hash = (hash ^ hash>>30) * 0xbf58476d1ce4e5b9
	hash = (hash ^ hash>>27) * 0x94d049bb133111eb
	return hash ^ hash>>31
}

// next returns a number in [0, 1).
func (r *random) next() float64 { return float64(r.pcg.Uint64()>>11) / (1 << 53) }

// scale returns the given fraction of d.
func scale(d time.Duration, fraction float64) time.Duration {
	return time.Duration(float64(d) * fraction)
}
