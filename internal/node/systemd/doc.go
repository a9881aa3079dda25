// Package systemd tells systemd about a process that runs a node, with the protocol of sd_notify(3).
// Without $NOTIFY_SOCKET it does nothing.
//
// # Ready
//
// READY=1 ends "systemctl restart", so it means that a roll-out may go on to the next machine. A
// restart of a node that has had a majority within the last minute is therefore held until /readyz
// passes. Any other start is ready after the set-up, or when kith.Start has begun to wait for other
// machines. Otherwise the first machine of a cluster would wait for machines that start after it.
//
// A file records the time of the last majority. A held start renews it, so that a second attempt
// with the same broken release is held too. A reboot voids it. A node whose last run has not
// kept this record is held if a majority of its peers runs.
//
// # Time limits
//
// The watchdog is fed while /livez passes. For as long, the time limit is extended during the start,
// and during the steps of a stop, which have deadlines of their own. The program's code before and
// after those steps has none, so systemd still ends a process that hangs there.
package systemd
