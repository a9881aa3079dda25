package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/kith-go/kith/bench/harness"
)

// zookeeperJar is the path of Debian's package.
const zookeeperJar = "/usr/share/java/zookeeper.jar"

// findZookeeper returns the version of ZooKeeper, or an error if it is not installed.
func findZookeeper() (string, error) {
	_, err := os.Stat(zookeeperJar)
	var output []byte
	if err == nil {
		output, err = exec.Command("java", "-cp", zookeeperJar, "org.apache.zookeeper.version.VersionInfoMain").Output()
	}
	if err != nil {
		return "", fmt.Errorf("%w; on Debian: apt-get install zookeeper", err)
	}
	// The output is like "Apache ZooKeeper, version 3.8.0 2024-12-29 17:54 UTC".
	_, version, _ := strings.Cut(string(output), "version ")
	version, _, _ = strings.Cut(version, " ")
	return "ZooKeeper " + version, nil
}

// zookeeperCommand returns the command of a server with the settings of Debian's example. With
// forceSync, which is the default, it syncs writes before it acknowledges them.
func zookeeperCommand(s harness.Spec) (*exec.Cmd, error) {
	self := s.Members[s.Node]
	conf := fmt.Sprintf(`tickTime=2000
initLimit=10
syncLimit=5
dataDir=%s
clientPort=%d
clientPortAddress=127.0.0.1
maxClientCnxns=0
4lw.commands.whitelist=srvr
`, self.Dir, self.Client)
	for i, m := range s.Members {
		conf += fmt.Sprintf("server.%d=127.0.0.1:%d:%d\n", i+1, m.Peer, m.Extra)
	}
	path := self.Dir + ".cfg"
	if err := os.WriteFile(path, []byte(conf), 0o644); err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(self.Dir, "myid"), []byte(strconv.Itoa(s.Node+1)), 0o644); err != nil {
		return nil, err
	}
	return exec.Command("java", "-cp", zookeeperJar, "-Dzookeeper.forceSync=yes", "-Dzookeeper.admin.enableServer=false",
		"org.apache.zookeeper.server.quorum.QuorumPeerMain", path), nil
}

// zookeeperClient uses zk.Lock, the lock recipe of the client library. In ZooKeeper a session is a
// connection. Each job creates its own.
type zookeeperClient struct {
	members []harness.Member
	size    int // connections to each node that callers share
	openMemberships
}

func zookeeperLoad(_ context.Context, s harness.Spec) (client, func(), error) {
	return &zookeeperClient{members: s.Members, size: s.Conns}, func() {}, nil
}

// Session timeouts. The servers raise the short one to the minimum of their settings: two ticks, or
// four seconds.
const (
	longSession  = 30 * time.Second
	shortSession = time.Second
)

var openACL = zk.WorldACL(zk.PermAll)

// noLogger implements zk.Logger.
type noLogger struct{}

func (noLogger) Printf(string, ...any) {}

// connect opens a session at node. Calls block until it is established or the connection is closed.
func (c *zookeeperClient) connect(node int, timeout time.Duration) (*zk.Conn, error) {
	conn, _, err := zk.Connect([]string{c.members[node].ClientAddr()}, timeout, zk.WithLogger(noLogger{}))
	return conn, err
}

// Probe creates an ephemeral node.
func (c *zookeeperClient) Probe(ctx context.Context, node int) error {
	conn, err := c.connect(node, longSession)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, conn.Close)()
	_, err = conn.Create("/probe-", nil, zk.FlagEphemeral|zk.FlagSequence, openACL)
	return err
}

// Leader asks all servers for their role.
func (c *zookeeperClient) Leader(ctx context.Context, _ int) (int, error) {
	var errs []error
	for i := range c.members {
		mode, err := c.server(ctx, i, "Mode")
		if mode == "leader" {
			return i, nil
		}
		errs = append(errs, err)
	}
	return 0, errors.Join(append(errs, errors.New("zookeeper: no leader"))...)
}

// Applied returns the last transaction ID.
func (c *zookeeperClient) Applied(ctx context.Context, node int) (uint64, error) {
	zxid, err := c.server(ctx, node, "Zxid")
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(zxid, 0, 64)
}

// server returns a field of the server's reply to the command "srvr".
func (c *zookeeperClient) server(ctx context.Context, node int, field string) (string, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", c.members[node].ClientAddr())
	if err != nil {
		return "", err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err := io.WriteString(conn, "srvr"); err != nil {
		return "", err
	}
	lines := bufio.NewScanner(conn)
	for lines.Scan() {
		if value, ok := strings.CutPrefix(lines.Text(), field+": "); ok {
			return value, nil
		}
	}
	return "", errors.Join(fmt.Errorf("zookeeper: the server's reply has no %s", field), lines.Err())
}

// zookeeperConns opens connections and closes them together.
type zookeeperConns struct {
	client *zookeeperClient
	all    []*zk.Conn
}

func (z *zookeeperConns) open(node int, timeout time.Duration) (*zk.Conn, error) {
	conn, err := z.client.connect(node, timeout)
	if err == nil {
		z.all = append(z.all, conn)
	}
	return conn, err
}

func (z *zookeeperConns) close() {
	var wg sync.WaitGroup
	for _, conn := range z.all {
		wg.Go(conn.Close)
	}
	wg.Wait()
}

// lockers share connections, as callers in one process do.
func (c *zookeeperClient) lockers(_ context.Context, targets []target) ([]locker, func(), error) {
	opened := &zookeeperConns{client: c}
	conns, err := shareSessions(targets, c.size, func(node, _ int) (*zk.Conn, error) { return opened.open(node, longSession) })
	if err != nil {
		opened.close()
		return nil, nil, err
	}
	all := make([]locker, len(targets))
	for i, t := range targets {
		all[i] = zookeeperLocker{zk.NewLock(conns[i], "/locks/"+t.Lock, openACL)}
	}
	return all, opened.close, nil
}

func (c *zookeeperClient) failoverLocker(_ context.Context, t target, victim bool) (locker, func(), error) {
	timeout := longSession
	if victim {
		timeout = shortSession
	}

	conns := &zookeeperConns{client: c}
	conn, err := conns.open(t.Node, timeout)
	if err != nil {
		return nil, nil, err
	}
	return zookeeperLocker{zk.NewLock(conn, "/elections/"+t.Lock, openACL)}, conns.close, nil
}

// zookeeperLocker ignores the context. If a job takes too long, the parent kills the process.
type zookeeperLocker struct{ lock *zk.Lock }

func (z zookeeperLocker) acquire(context.Context) error { return z.lock.Lock() }
func (z zookeeperLocker) release(context.Context) error { return z.lock.Unlock() }

func (c *zookeeperClient) newGroupClient(_ context.Context, node int, name string) (groupClient, error) {
	conn, err := c.connect(node, longSession)
	return zookeeperGroupClient{conn, name}, err
}

type zookeeperGroupClient struct {
	conn *zk.Conn
	name string
}

// join creates the same node as the recipe for elections, and does not wait.
func (m zookeeperGroupClient) join(_ context.Context, group string) (func(context.Context) error, error) {
	for _, parent := range []string{"/groups", "/groups/" + group} {
		if _, err := m.conn.Create(parent, nil, 0, openACL); err != nil && !errors.Is(err, zk.ErrNodeExists) {
			return nil, err
		}
	}
	path, err := m.conn.Create("/groups/"+group+"/member-", []byte(m.name), zk.FlagEphemeral|zk.FlagSequence, openACL)
	if err != nil {
		return nil, err
	}
	return func(context.Context) error { return m.conn.Delete(path, -1) }, nil
}
