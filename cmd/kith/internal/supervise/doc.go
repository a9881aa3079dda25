// Package supervise runs the child processes of the kith command. It knows nothing of flags or of
// the HTTP API. Unlike the library it handles signals and ends the process, so only a program can
// use it.
//
// A [Supervisor] runs the jobs of "kith lock" and "kith run" while a lock or a position in a group
// is held. A [Runner] runs the short commands of "kith serve". [Main] waits for orphans when kith
// is process 1.
//
// # Watchdog and holder
//
// Jobs must end before anyone else can hold their lock, even if kith itself is killed or stopped
// (docs/design/safety.md, S14). So these commands are two processes:
//
//   - The [Watchdog] is the process that the user has started. It starts the holder with the same
//     arguments, forwards signals to it, and ends with its exit code.
//   - The [Holder] talks to the cluster and runs the jobs, each in a process group of its own. It
//     reports the groups and the deadline of its session to the watchdog.
//
// When the holder is killed or hangs, the watchdog ends the jobs, runs the stop script and closes
// the session. On Linux the kernel also kills the first process of each job with the holder
// (PDEATHSIG), in case both are killed at once. When the watchdog is killed, the holder acts as it
// does after SIGTERM. A holder that was stopped is continued.
//
// Jobs can use the terminal like other commands. Ctrl-Z stops the jobs and the watchdog, as the
// shell expects, while the holder renews the session and keeps the lock.
//
// # Descendants
//
// timeout(1) and shells with job control start process groups of their own. On Linux, these end
// with a job that is interrupted: by a signal, a time limit or a lost lock. After a normal exit
// they continue. kith finds them through their parent processes, and finds orphans through an
// environment variable that they have inherited. Such a group gets SIGTERM when its parent has
// ended, and SIGKILL together with the job. The holder of a nested kith command is spared: it ends
// after its watchdog, and must still run its stop script.
//
// # Limits
//
// A process that leaves its session (setsid) is not ended; that is how a start script starts a
// daemon, which the stop script stops. A process in another group also survives if it was orphaned
// earlier, and its environment is cleared or unreadable. PDEATHSIG does not work for set-user-ID
// programs. Windows has no process groups, and therefore no watchdog. If a suspend or a hypervisor
// freezes all processes together, jobs continue late, and only fencing tokens help.
package supervise
