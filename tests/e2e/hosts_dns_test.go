//go:build linux

package e2e

import (
	"encoding/binary"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
)

const (
	// nameServerAddr is the address of the bridge, at which the test answers DNS queries.
	nameServerAddr = "10.77.255.254"
	domain         = ".kith.test"
)

// nameServer answers the queries of all hosts. It is safe for concurrent use.
type nameServer struct {
	mu      sync.Mutex            // guards the fields below
	records map[string]netip.Addr // nil: it is silent
}

// startNameServer serves DNS on the bridge until the test ends, and returns the path of a
// resolv.conf for it.
func (c *hosts) startNameServer() string {
	c.T.Helper()
	c.sh("ip addr add %s/16 dev bridge", nameServerAddr)
	conn, err := net.ListenPacket("udp", nameServerAddr+":53")
	if err != nil {
		c.T.Fatal(err)
	}

	var serving sync.WaitGroup
	serving.Go(func() { c.dns.serve(conn) })
	c.T.Cleanup(func() {
		conn.Close()
		serving.Wait()
		c.sh("ip addr del %s/16 dev bridge", nameServerAddr)
	})
	c.publishNames()

	path := filepath.Join(c.Dir, "resolv.conf")
	if err := os.WriteFile(path, []byte("nameserver "+nameServerAddr+"\noptions timeout:2\n"), 0o644); err != nil {
		c.T.Fatal(err)
	}
	return path
}

// publishNames makes DNS answer with the present addresses of the hosts.
func (c *hosts) publishNames() {
	records := make(map[string]netip.Addr)
	for _, p := range c.all {
		records[p.Name+domain] = netip.MustParseAddr(p.IPAddr)
	}
	c.dns.set(records)
}

func (s *nameServer) set(records map[string]netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.records = maps.Clone(records)
}

func (s *nameServer) serve(conn net.PacketConn) {
	for query := make([]byte, 1500); ; {
		n, from, err := conn.ReadFrom(query)
		if err != nil {
			return
		}

		s.mu.Lock()
		records := s.records
		s.mu.Unlock()
		if reply := answerQuery(query[:n], records); reply != nil && records != nil {
			conn.WriteTo(reply, from)
		}
	}
}

// answerQuery returns the reply to a query with one question (RFC 1035, section 4.1), nil if that
// is malformed.
func answerQuery(query []byte, records map[string]netip.Addr) []byte {
	const header, typeA, nameError = 12, 1, 3

	var labels []string
	end := header
	for end < len(query) && query[end] != 0 && end+1+int(query[end]) < len(query) {
		labels = append(labels, string(query[end+1:end+1+int(query[end])]))
		end += 1 + int(query[end])
	}
	if end += 5; end > len(query) { // the empty label, the type and the class
		return nil
	}

	// The ID, the flags of an authoritative answer, and one question.
	reply := append([]byte{query[0], query[1], 0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}, query[header:end]...)
	switch addr, known := records[strings.Join(labels, ".")]; {
	case !known:
		reply[3] |= nameError
	case binary.BigEndian.Uint16(query[end-4:]) == typeA:
		reply[7] = 1
		reply = append(reply, 0xc0, header, 0, typeA, 0, 1, 0, 0, 0, 0, 0, 4) // the question's name, TTL 0
		reply = append(reply, addr.AsSlice()...)
	}
	return reply
}

// silenceDNS drops all queries until endFaults, and resets the connections of all hosts once.
func (c *hosts) silenceDNS() string {
	c.dns.set(nil)
	for _, name := range c.Names {
		c.sh("ip netns exec %s ss -tK state established >/dev/null 2>&1", name)
	}
	return "everywhere"
}

// replaceNamed starts the voters that are listed by host name at new addresses, like the pods of a
// StatefulSet. DNS follows in endFaults.
func (c *hosts) replaceNamed() string {
	var names []string
	for _, p := range c.list.Peers {
		if p.Hostname != "" {
			names = append(names, p.Name)
		}
	}

	c.Kill(names...)
	for _, name := range names {
		c.changeAddress(name)
		c.Start(name)
	}
	return strings.Join(names, " ")
}
