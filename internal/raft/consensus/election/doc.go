// Package election decides how long a member waits for a leader or a majority, and when it campaigns
// (S15, S22). A timeout is 500 ms by default. It grows in whole multiples until the response of a majority
// is less than two fifths of it. After a lost connection, the response counts twice. Only a response above
// 1.6 s raises the timeout beyond 4 s. A delay is a scheduling delay.
//
//	a member that                    waits for                                 and then
//	follows                          1 to 2 × (timeout + 3 delays)             campaigns
//	follows, with short sessions     a third of the shortest one, unless the   campaigns
//	                                 voters of an election need longer
//	has no leader                    as in those rows, longer each time        campaigns again
//	loses large packets              up to 10 s, if another voter reaches a    campaigns
//	                                 majority (package consensus checks that)
//	writes its vote                  its disk                                  goes on
//	knows of the leader's crash      a response for each voter before it       campaigns, up to 12 times
//	has split the vote, and is best  a response; 3 delays if other voters      the same
//	                                 can still decide
//	leads                            the default timeout, for a majority       falls silent
//	is silent                        3 s + 3 delays, a request for a           steps down
//	                                 pre-vote, or a lost connection
//
// A silent leader goes on as soon as a majority of its present voters has answered. An election needs no
// late leader if the others are a punctual majority: their delay and fsync are a quarter of its delay at most.
//
// When the shortest session gets a longer TTL, followers count that 3 s after its commit. By then its
// holder has renewed with it.
//
// A shorter configured timeout makes a leader's heartbeats more frequent, and its followers less patient. A
// heartbeat that is in time only for the default restores that for 10 s. A leader always waits as long as by
// default, because its step down helps no other node.
//
// [Timer] has the waits that raft counts in ticks, [Campaign] the early campaigns, and [Patience] the silence
// of a leader. The scripts in testdata show each row. Nothing here blocks, reads a clock, or is safe for
// concurrent use.
package election
