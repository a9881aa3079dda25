package install

import "testing"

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

// addFlags adds --standalone and further flags to the agent, as "systemctl edit kith" does.
func (s system) addFlags(flags string) {
	s.t.Helper()
	s.run(`mkdir -p /etc/systemd/system/kith.service.d
		printf '%s\n' '[Service]' ExecStart= 'ExecStart=/usr/bin/kith agent --dir /var/lib/kith --write-peers --standalone ` + flags + `' \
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

// testService installs the package on a new system, and operates it as root.
func testService(t *testing.T, deb string) {
	s := bootSystem(t)
	s.upload(deb, "new.deb")

	s.run("dpkg --install new.deb; umask 077" + firstStart + "kith keygen --output /etc/kith/token")
	s.addFlags(listen + "--http-token-file /etc/kith/token --backup-dir /var/lib/kith-backups --backup-every 1s")
	s.run("systemctl enable --now kith")
	s.run("kith set motd hello")
	s.wantAgent("kith", "hello")
	s.await("systemctl status kith | grep 'Status: \"alpha is the leader'")
	s.want("grep -E '^(CapBnd|NoNewPrivs|Seccomp):' /proc/$("+agentProcess+")/status | cut -f2 | xargs", "0000000000000000 1 2")
	s.wantPeersFileWritten()
	for _, part := range []string{"key", "peers file"} {
		s.run("kith doctor | grep '^ok  *" + part + "'")
	}

	t.Log("the agent makes backups")
	s.await("ls /var/lib/kith-backups/*.backup")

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

	t.Log("the agent hangs")
	s.run("printf '%s\\n' '[Service]' WatchdogSec=5 >/etc/systemd/system/kith.service.d/watchdog.conf; systemctl daemon-reload; systemctl restart kith")
	process = s.run(agentProcess)
	s.run("kill -STOP " + process + "; rm /etc/systemd/system/kith.service.d/watchdog.conf")
	s.await("test $(" + agentProcess + ") -gt " + process)
	s.run("systemctl daemon-reload; systemctl restart kith")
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

	t.Log("the permissions of docs/reference/packages.md take effect")
	s.run(`install -d -o kith /mnt/backups
		printf '%s\n' '[Service]' ReadWritePaths=/mnt/backups RuntimeDirectory=kith \
			CapabilityBoundingSet=CAP_NET_BIND_SERVICE AmbientCapabilities=CAP_NET_BIND_SERVICE \
			>/etc/systemd/system/kith.service.d/permissions.conf`)
	s.addFlags("--backup-dir /mnt/backups --backup-every 1s --socket-dir /run/kith --http 127.0.0.1:80")
	s.run("systemctl restart kith")
	s.await("ls /mnt/backups/*.backup /run/kith/coordinator/alpha.sock")
	s.want("kith get motd --api 127.0.0.1:80 --token-file /var/lib/kith/http.token", "hello")

	t.Log("a purge stops the agent, and keeps the state")
	s.run("dpkg --purge kith")
	s.want(agentProcess, "0")
	s.want(notRoots+"; find /etc/systemd -name kith.service", "")
	s.run("ls /var/lib/kith-backups/*.backup; dpkg --install new.deb; systemctl start kith")
	s.wantAgent("kith", "hello")
}
