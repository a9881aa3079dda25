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
		{name: "usual key", setting: agent + "--key-file=/etc/kith/key"},
		{name: "own state", script: "touch var/lib/kith/lock etc/kith/key"},

		{name: "file elsewhere", setting: agent + "--http-key-file=/etc/ssl/private/k", reason: "names /etc/ssl/private/k"},
		{name: "similar name", setting: agent + "--peers /etc/kith2/peers.json", reason: "names /etc/kith2/peers.json"},
		{name: "variable", setting: `Environment="KITH_KEY_FILE=/srv/key"`, reason: "names /srv/key"},
		{name: "socket", setting: agent + "--redis unix:///run/redis.sock", reason: "/run/redis.sock"},
		{name: "low port", setting: "CapabilityBoundingSet=CAP_NET_BIND_SERVICE", reason: "sets CapabilityBoundingSet"},
		{name: "environment file", setting: "EnvironmentFile=/etc/kith/flags", reason: "sets EnvironmentFile"},
		{name: "hook", setting: "ExecStartPre=/etc/kith/prepare", reason: "sets ExecStartPre"},
		{name: "link", script: "ln -s /srv/key etc/kith/key", reason: "etc/kith/key is a symbolic link"},
		{name: "subdirectory", script: "mkdir etc/kith/shop", reason: "etc/kith/shop is a directory"},
		{name: "another key", setting: agent + "--key-file /etc/kith/shop.key", reason: "another key"},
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
