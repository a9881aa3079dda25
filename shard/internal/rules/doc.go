// Package rules decides whether a failure is the fault of a worker, of a shard, or of something that
// all share. It reads no clock and does no I/O. The scripts in testdata show the rules at work.
//
// Each worker judges itself with [History.Judge], so these rules also hold under a planner of an older
// release. The planner judges the shards with [JudgeShards]. [Flaps] and [Probes] judge nodes.
//
// # A worker whose shards fail
//
// A shard that fails avoids the worker for 10 s. That doubles with each failure in a row, up to 2 minutes.
//
// The shard is also a strike against the worker, unless it is in quarantine or has failed on a worker
// that serves. Either withdraws an earlier strike too. The worker is failing after three strikes, or
// after one by its only shard if that had served for less than 30 s. It is good again when no strike is
// left, or when one shard runs well.
//
// A failing worker pauses, and then asks for a trial unless it has a slow load. The pause is 250 ms, and
// doubles with each failed trial up to a minute. It also lasts ten times as long as the failed load, up
// to an hour. While no other worker is good, the fault is shared: there are no pauses and no trials, and
// earlier pauses and comparisons are forgotten.
//
// The node of a failing worker becomes unready if the worker has had a pause, and one of its strikes
// runs well elsewhere. It stays ready while the worker runs another shard, if it works for a client, or
// if it has worked before and more than half of the workers are failing.
//
// # Slow loads
//
// A load is slow after the LoadTimeout or, without one, after 20 s. It is compared with the good workers
// on which the shard has not failed. One of them is faster if it has loaded the same shard in a tenth of
// the time so far, and has no slow load. A serving worker of release 0.5.0 counts with its slowest load,
// and at least 10 s.
//
// The load is canceled if such a worker has room, and
//
//   - it is faster, and the load has taken 10 minutes, or
//   - there is a LoadTimeout, and it serves or has no shards.
//
// A load that is not canceled is a strike, once, if there is a LoadTimeout or a faster worker serves. In
// the latter case the shard also counts as running well elsewhere. That one strike makes the worker
// failing unless another of its shards runs well. The time so far counts as that of a failed load.
//
// # A shard whose owners die
//
// A lost worker is a death, unless it returns, or all of three or more workers are lost at once. A death
// counts against all shards of the worker. If a suspect is among them, it spares those without an earlier
// death. If the only suspect is on trial, it spares all others.
//
// A shard is a suspect after three deaths on at least two nodes, or after five on one. The suspects of its
// last death are divided evenly among the workers, into at least two parts. So each death leaves fewer.
//
// A shard is accused after two deaths in which it was the worker's only suspect, both before and
// afterwards. It is quarantined at such a death if no worker has died without an accused shard, or if
// its own deaths have a probability of at most 1 in 100,000 at the rate of those others. Its deaths then
// count against no other shard.
//
// A shard is cleared when it has run twice as long as it lasted before either of its last two deaths: at
// least 5 s, and at most 15 minutes, or 30 s on a single node. After only one death it needs the maximum.
// A shard that avoids a worker because of an error cannot show that. It is cleared at once if other shards
// do the same, and otherwise when that time, and at least 30 s, have passed since the death.
//
// # A shard that returns errors
//
// Errors count against a shard only while it is compared with another one, which has run for 2 s without
// a failure. That one must have started no earlier than 2 s before the first error. Any start will do
// if no second shard has begun to fail within 10 minutes of this one.
//
// No error counts while more than half of the shards fail, or 32. An error on a failing worker counts
// only if that has worked before, and no good worker has room.
//
// A shard is quarantined after three errors that count, the last in an attempt at least 30 s into the
// comparison. It must have failed on two workers, if there are two. Its errors are forgotten when it has
// run for twice its longest attempt, and at least 5 s.
//
// A failure may also mean that no shard can start. So no shard moves if one has failed on two workers, or
// a good worker with room has yet to try it. That ends when it runs again or is quarantined, when another
// one starts well, or 5 minutes after its first error unless 32 shards fail.
//
// # Quarantine
//
// A shard in quarantine has no owner during a pause, and then gets a trial. After a death, the pause is
// 15 s, and four times as long after each trial that kills. After an error, it is a tenth of the time
// since the first one, and at least a minute. No pause exceeds an hour, and a retry ends it.
//
// Trials take turns of up to a minute, the longest due first. A trial ends the quarantine when it has
// lasted twice as long as the shard took to fail, and at least 5 s.
//
// Shards that have killed no worker are also due when a worker joins, and are tried there: it may have the
// fix. When any shard recovers, they are tried together, on the worker chosen for that one. If it dies,
// they pause for 15 s and take turns again.
package rules
