package install

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
)

// Parts of scripts for a system with testdata/shop.
const (
	allShops = " shop@1 shop@2 shop@3"
	atShop   = "STATE_DIRECTORY=/var/lib/shop1 kith "
)

// TestEmbeddedService runs three replicas with an empty Config as a service user. The operator makes
// the usual mistakes, and follows the advice of kith. Each part continues with the system of the last.
func TestEmbeddedService(t *testing.T) {
	long.Test(t)
	s, bin := bootSystem(t), t.TempDir()
	newShell(t, checkout(t), "CGO_ENABLED=0").run("go", "build", "-o", bin, "./cmd/kith", "./tests/install/testdata/shop")
	for _, path := range []string{filepath.Join(bin, "kith"), filepath.Join(bin, "shop"), "testdata/shop/setup"} {
		s.upload(path, filepath.Base(path))
	}
	s.run("sh setup")

	s.startShopsFromFile()
	s.examineShopsAsRoot()
	s.startShopsFromServer()
}

func (s system) startShopsFromFile() {
	s.t.Log("only root can read the files, the list has a stray comma, and the network is not up")
	s.run(`umask 077; sed 's/6000/&,/' /srv/list >/etc/peers.json; kith keygen --output /etc/key`)
	s.run(s.advice(s.failedStart("/etc/peers.json: permission denied")))
	s.failedStart("not JSON")
	s.run("cat /srv/list >/etc/peers.json")
	s.failedStart("when the network is up")

	s.t.Log("the machine has another address before its own")
	s.run("ip -n shop1 address add 10.2.0.1/24 dev eth0")
	s.failedStart("no peer has this host's name or one of its addresses")
	s.run("for i in 1 2 3; do ip -n shop$i address add 10.1.0.$i/24 dev eth0; done")

	s.run(s.advice(s.failedStart("/etc/key: permission denied")))
	s.restartShops()
}

func (s system) examineShopsAsRoot() {
	s.t.Log("root finds the node, and accepts the key of its user")
	out, _ := s.try("kith status")
	s.await(s.advice(out) + " kith status")
	out, _ = s.try("kith doctor")
	wantText(s.t, "the diagnosis without a node", out, "/etc/key can be used")
	s.await(s.advice(out) + " kith doctor")

	s.t.Log("the service reads the key through its group")
	s.run("chown root:shop /etc/key; chmod 640 /etc/key")
	s.await(atShop + "doctor")
	out, _ = s.try("kith keygen curve reporter --key-file /etc/key")
	s.run(regexp.MustCompile(`chmod \d+ /etc/key`).FindString(out))
	s.run("kith keygen curve reporter --key-file /etc/key")
	s.restartShops()
}

func (s system) startShopsFromServer() {
	const wipe = "systemctl stop" + allShops + "; rm -r /var/lib/shop?; "

	s.t.Log("the file serves new nodes while their server is down")
	s.run(wipe + "echo PEERS_SYNC_URL=http://10.1.0.254/list >/etc/shop.env")
	s.restartShops()

	s.t.Log("the server needs an API key")
	s.run("systemctl start lists")
	s.await("kith peers sync --url http://10.1.0.254/list --output -")
	s.run("echo 'PEERS_SYNC_URL=http://10.1.0.254/list?private' >/etc/shop.env; systemctl restart shop@1")
	s.await(atShop + "status | grep '401.*PEERS_SYNC_APIKEY'")
	s.run("echo PEERS_SYNC_APIKEY=sesame >>/etc/shop.env; systemctl restart shop@1")
	s.await(atShop + "status")

	s.t.Log("new nodes have only a URL, beside an outdated file that they could write")
	s.run(wipe + `echo PEERS_SYNC_URL=http://10.1.0.254/list >/etc/shop.env
		for i in 4 5 6 7; do kith peers add n$i --ip 10.1.0.$i --port 6000 --file /etc/peers.json; done
		chown shop /etc`)
	s.restartShops()
	s.await(atShop + "doctor >diagnosis && grep '^notice.*/etc/peers.json.*remove it' diagnosis")
	s.run("grep n7 /etc/peers.json")

	s.t.Log("they restart without the file and the server")
	s.run("rm /etc/peers.json; systemctl stop lists")
	s.restartShops()
}

// failedStart starts a replica, waits until it has failed for a cause, and returns its log.
func (s system) failedStart(cause string) string {
	s.t.Helper()
	s.run("systemctl restart shop@1")
	s.await("systemctl is-failed shop@1")

	log := s.run("cat /var/log/shop1")
	wantText(s.t, "the log", log, cause)
	return log
}

// advice returns the first command or setting that a message quotes.
func (s system) advice(message string) string {
	s.t.Helper()
	s.t.Log(message)
	quoted := regexp.MustCompile("`(.+?)`").FindStringSubmatch(message)
	if quoted == nil {
		s.t.Fatal("the message has no advice")
	}
	return quoted[1]
}

// restartShops restarts all replicas, and waits until they are one cluster.
func (s system) restartShops() {
	s.t.Helper()
	s.run("systemctl restart" + allShops)
	s.await(atShop + `set probe $$ && test "$(for i in 2 3; do STATE_DIRECTORY=/var/lib/shop$i kith get probe; done)" = $$$$`)
}
