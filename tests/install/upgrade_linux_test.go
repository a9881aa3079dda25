package install

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
)

// previousRelease is the commit of 0.4.0, the last release whose agent runs as root.
const previousRelease = "62dfee4"

// buildPrevious builds the package of 0.4.0 from the command, the unit and the maintainer scripts of
// its commit. The script of that commit would first compile two large tools. The flags are those of
// "make dist", so that both share the build cache.
func buildPrevious(t *testing.T) string {
	git := newShell(t, checkout(t))
	if git.command("git", "cat-file", "-e", previousRelease+"^{commit}").Run() != nil {
		t.Skip("the history of the repository is missing")
	}

	dir := t.TempDir()
	git.run("git", "archive", "--output", filepath.Join(dir, "source.tar"), previousRelease)
	newShell(t, dir, "CGO_ENABLED=0").run("sh", "-ec", `
		umask 022
		tar -xf source.tar
		mkdir -p .root/DEBIAN .root/etc/kith .root/usr/lib/systemd/system
		go build -trimpath -ldflags='-s -w' -o .root/usr/bin/kith ./cmd/kith
		sed 's|/usr/local/bin/|/usr/bin/|' examples/deploy/kith.service >.root/usr/lib/systemd/system/kith.service
		install packaging/debian/* .root/DEBIAN
		printf '%s\n' 'Package: kith' 'Version: 0.4.0' "Architecture: $(dpkg --print-architecture)" \
			'Maintainer: The kith authors' 'Description: the previous release' >.root/DEBIAN/control
		dpkg-deb --root-owner-group -Znone --build .root kith.deb`)
	return filepath.Join(dir, "kith.deb")
}

// Scripts for a system.
const (
	// firstStart prepares a cluster of one. To find itself in the list, the node must read the
	// addresses of its machine.
	firstStart = `
		kith peers add alpha --ip 10.0.0.1 --port 6000 --file /etc/kith/peers.json
		kith keygen --output /etc/kith/key
		`

	// listen makes the agent resolve a name.
	listen = "--http alpha.test:2033 "

	// overTCP makes a command use the token instead of the socket.
	overTCP = " --api alpha.test:2033 --token-file /etc/kith/token"

	agentProcess = "systemctl show --property MainPID --value kith"
	agentUser    = "stat -c %U /proc/$(" + agentProcess + ")/"
	notRoots     = "find /etc/kith /var/lib/kith ! -user root -o ! -group root"
)

// addFlags adds flags to the agent, as "systemctl edit kith" does.
func (s system) addFlags(flags string) {
	s.t.Helper()
	s.run(`mkdir -p /etc/systemd/system/kith.service.d
		printf '%s\n' '[Service]' ExecStart= 'ExecStart=/usr/bin/kith agent --dir /var/lib/kith --write-peers ` + flags + `' \
			>/etc/systemd/system/kith.service.d/override.conf
		systemctl daemon-reload`)
}

// wantAgent waits until the agent accepts writes, and checks its user and that it has the key motd.
func (s system) wantAgent(user, motd string) {
	s.t.Helper()
	s.await("kith set probe written")
	s.want(agentUser, user)
	s.want("kith get motd", motd)
}

// wantPeersFileWritten changes the list of the cluster, and waits for the agent to write it.
func (s system) wantPeersFileWritten() {
	s.t.Helper()
	const socket = " --api unix:/var/lib/kith/http.sock"
	s.run("kith peers add zulu --ip 10.0.0.1 --port 6100" + socket)
	s.await("grep zulu /etc/kith/peers.json")
	s.run("kith peers remove zulu" + socket)
	s.await("! grep zulu /etc/kith/peers.json")
}

// testUpgrade takes an installation of 0.4.0 to this release, and back.
func testUpgrade(t *testing.T, deb string) {
	s := bootSystem(t)
	s.upload(buildPrevious(t), "old.deb")
	s.upload(deb, "new.deb")

	s.run("dpkg --install old.deb" + firstStart + `
		umask 077
		kith keygen --output /etc/kith/token
		echo '@every 1s | {"func": "tick"}' >/etc/kith/crontab
		sha256sum /etc/kith/key /etc/kith/token /etc/kith/crontab >sums`)
	s.addFlags(listen + "--http-token-file /etc/kith/token --crontab /etc/kith/crontab")
	s.run("systemctl enable --now kith")
	s.await("kith set motd hello")
	process := s.run(agentProcess)

	t.Log("the upgrade does not disturb the agent")
	s.run("dpkg --install new.deb")
	s.want(agentProcess, process)
	s.want(notRoots, "")
	s.wantAgent("root", "hello")

	t.Log("after a restart it has its own user, and all that it had")
	s.run("systemctl restart kith")
	s.wantAgent("kith", "hello")
	s.run("sha256sum --check sums; systemctl is-enabled kith")
	s.want("kith get motd"+overTCP, "hello")
	s.wantPeersFileWritten()
	s.run("kith serve tick -- touch ticked >/dev/null 2>&1 &")
	s.await("test -e ticked")

	t.Log("another upgrade leaves it running")
	process = s.run(agentProcess)
	s.run("dpkg --install new.deb")
	s.want(agentProcess, process)
	s.wantPeersFileWritten()

	t.Log("a downgrade restarts it as root")
	s.run("dpkg --install old.deb")
	s.wantAgent("root", "hello")
	s.want(notRoots, "")
	s.want("kith get motd"+overTCP, "hello")
	s.wantPeersFileWritten()

	t.Log("with a file that only root can read, it continues as root")
	s.run("mkdir -m 700 /etc/secrets; cp -p /etc/kith/token /etc/secrets")
	s.addFlags(listen + "--http-token-file /etc/secrets/token")
	wantText(t, "the output of dpkg", s.run("dpkg --install new.deb"), "continues to run as root, because the unit names /etc/secrets/token")
	s.run("systemctl restart kith")
	s.wantAgent("root", "hello")
	s.wantPeersFileWritten()

	t.Log("until the administrator changes that")
	s.run("rm /etc/systemd/system/kith.service.d/*; systemctl daemon-reload; systemctl restart kith")
	s.wantAgent("kith", "hello")
}

// testService installs the package on a new system, and operates it as root.
func testService(t *testing.T, deb string) {
	s := bootSystem(t)
	s.upload(deb, "new.deb")

	s.run("dpkg --install new.deb; umask 077" + firstStart + "kith keygen --output /etc/kith/token")
	s.addFlags(listen + "--http-token-file /etc/kith/token")
	s.run("systemctl enable --now kith")
	s.await("kith set motd hello")
	s.wantAgent("kith", "hello")
	s.want("grep -E '^(CapBnd|NoNewPrivs|Seccomp):' /proc/$("+agentProcess+")/status | cut -f2 | xargs", "0000000000000000 1 2")
	s.wantPeersFileWritten()
	for _, part := range []string{"key", "peers file"} {
		s.run("kith doctor | grep '^ok  *" + part + "'")
	}

	t.Log("root edits the peers file")
	s.run("umask 077; kith peers add bravo --ip 10.0.0.1 --port 6200; kith peers remove bravo")
	s.run("cp /etc/kith/peers.json /etc/kith/new; mv /etc/kith/new /etc/kith/peers.json; chmod 644 /etc/kith/peers.json")
	s.wantPeersFileWritten()

	t.Log("root replaces the token")
	s.run("kith keygen --force --output /etc/kith/token")
	s.await("kith get motd" + overTCP)

	t.Log("the agent reports a token that it cannot read")
	s.run("kith keygen --output /etc/kith/new; mv /etc/kith/new /etc/kith/token")
	s.await("kith status | grep 'token.*permission denied'")
	s.run("chown kith /etc/kith/token")
	s.await("kith get motd" + overTCP)

	t.Log("root changes the key")
	s.run("for step in 1 2 3; do kith keygen --output /etc/kith/key --rotate; done; systemctl restart kith")
	s.wantAgent("kith", "hello")

	t.Log("the agent is killed")
	process := s.run(agentProcess)
	s.run("kill -KILL " + process)
	s.await("test $(" + agentProcess + ") -gt " + process)
	s.wantAgent("kith", "hello")

	t.Log("root recovers the state")
	s.run("kith backup kith.backup; kith set motd later; systemctl stop kith")
	s.want(notRoots, "")
	s.run("kith recover --dir /var/lib/kith --yes; systemctl start kith")
	s.wantAgent("kith", "later")

	t.Log("root restores a backup")
	s.run(`systemctl stop kith
		rm -r /var/lib/kith/*
		kith restore kith.backup --dir /var/lib/kith --name alpha --yes
		systemctl start kith`)
	s.wantAgent("kith", "hello")

	t.Log("links lead no change of owner elsewhere")
	s.run(`install -m 600 /dev/null /etc/private
		ln -s /etc/private /etc/kith/link
		systemctl restart kith`)
	s.want("stat -c '%U %G %a' /etc/private; rm /etc/kith/link", "root root 600")

	t.Log("a purge stops the agent, and keeps the state")
	s.run("dpkg --purge kith")
	s.want(agentProcess, "0")
	s.want(notRoots+"; find /etc/systemd -name kith.service", "")
	s.run("dpkg --install new.deb; systemctl start kith")
	s.wantAgent("kith", "hello")
}

// TestUpgradeKeepsRoot checks after which local changes the agent of 0.4.0 continues as root.
func TestUpgradeKeepsRoot(t *testing.T) {
	long.Test(t)
	const (
		edits = "etc/systemd/system/kith.service.d"
		agent = "ExecStart=/usr/bin/kith agent --dir /var/lib/kith "
	)

	for _, tt := range []struct {
		name, setting, script string
		reason                string // "" if the agent gets its own user
	}{
		{name: "no change"},
		{name: "own directories", setting: agent + "--crontab=/etc/kith/crontab --redis redis://db/0"},
		{name: "limits", setting: "LimitNOFILE=100000\n# was /srv/kith"},
		{name: "own state", script: "touch var/lib/kith/lock etc/kith/key"},

		{name: "file elsewhere", setting: agent + "--http-key-file=/etc/ssl/private/k", reason: "names /etc/ssl/private/k"},
		{name: "similar name", setting: agent + "--peers /etc/kith2/peers.json", reason: "names /etc/kith2/peers.json"},
		{name: "variable", setting: `Environment="KITH_KEY_FILE=/srv/key"`, reason: "names /srv/key"},
		{name: "socket", setting: agent + "--redis unix:///run/redis.sock", reason: "/run/redis.sock"},
		{name: "low port", setting: "CapabilityBoundingSet=CAP_NET_BIND_SERVICE", reason: "sets CapabilityBoundingSet"},
		{name: "environment file", setting: "EnvironmentFile=/etc/kith/flags", reason: "sets EnvironmentFile"},
		{name: "hook", setting: "ExecStartPre=/etc/kith/prepare", reason: "sets ExecStartPre"},
		{name: "link", script: "ln -s /srv/key etc/kith/key", reason: "etc/kith/key is a symbolic link"},
		{name: "another node", script: "mkdir -p var/lib/kith/shop/a; touch var/lib/kith/shop/a/lock", reason: "shop/a may be"},

		{name: "chosen user", setting: "User=shop\nReadWritePaths=/srv"},
		{name: "copy of the unit", setting: "ReadWritePaths=/srv", script: "touch etc/systemd/system/kith.service"},
		{name: "later release", setting: "ReadWritePaths=/srv", script: "echo User=kith >usr/lib/systemd/system/kith.service"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			root := t.TempDir()
			sh := newShell(t, root, "DPKG_ROOT="+root, "SETTING="+tt.setting)
			sh.run("sh", "-ec", `
				mkdir -p etc/kith var/lib/kith usr/lib/systemd/system `+edits+`
				touch usr/lib/systemd/system/kith.service
				printf '[Service]\n%s\n' "$SETTING" >`+edits+`/override.conf
				`+tt.script)

			said := sh.run("sh", filepath.Join(checkout(t), "packaging/debian/preinst"), "upgrade", "0.4.0")
			written, _ := os.ReadFile(filepath.Join(root, edits, "00-root.conf"))
			if keepsRoot := strings.HasSuffix(string(written), "\nUser=root\n"); keepsRoot != (tt.reason != "") {
				t.Fatalf("keeps root: %v; the script said %q", keepsRoot, said)
			}
			wantText(t, "the message", said, tt.reason)
		})
	}
}
