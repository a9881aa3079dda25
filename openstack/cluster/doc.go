// Package cluster connects kith's clusters with the OpenStack cloud that they run in.
//
//   - [Servers] are the peers: the servers whose metadata contains kith-cluster=NAME. The peers file follows them.
//   - A [FloatingIP] follows the leader of a group.
//   - [Backups] are copies of the replicated state in object storage.
//
// All of them share the login of an [openstack.Client]. If you run kith as an agent, the command
// kith-openstack offers the same features.
//
// # Peers
//
// [Servers.Follow] needs Compute API 2.69. Nothing else may write its peers file. Keep the file peers.json.ids beside
// it, or you may have to remove a deleted peer by hand. For an agent, run the first command as a service:
//
//	kith-openstack cluster follow shop /etc/kith/peers.json
//	kith agent --peers /etc/kith/peers.json
//
// A server without the metadata can use --join "$(kith-openstack cluster contacts shop)".
//
// # A floating IP
//
// The folder examples/floating-ip has a whole program. In a shell, run this on each machine:
//
//	kith run web --start 'kith-openstack cluster associate 203.0.113.7 --fixed-ip 10.0.0.1' ./serve
//
// If you create the cluster anew, remove kith-token=N from the description of the address. If a server already has a
// floating IP, give its port a second fixed address, and set [FloatingIP].FixedIP.
//
// # Backups
//
// Every replica adds the same schedule, and one of them makes the backup; see [Backups.Handler]. With agents, offer
// the command as a function, and call it with the line `0 3 * * * | {"func": "backup"}` in their crontab:
//
//	kith serve backup --timeout 1h -- kith-openstack cluster backup shop backups --keep 7 --max-age 720h
//
// To restore a cluster, fetch the latest backup, or choose one with --name:
//
//	kith-openstack cluster fetch shop backups kith.backup
//	kith restore kith.backup --dir /var/lib/kith/shop/alpha --name alpha
package cluster
