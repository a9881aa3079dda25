package mutation

// Bugs in consensus, sessions and the node.
const (
	// SkipSync acknowledges writes before they are synced.
	SkipSync Kind = "skip-sync"
	// ReadLocally answers linearizable reads without a read index.
	ReadLocally Kind = "read-locally"
	// LeaseRead makes a leader answer reads without asking a majority.
	LeaseRead Kind = "lease-read"
	// ApplyTwice applies a repeated proposal again.
	ApplyTwice Kind = "apply-twice"
	// AddTwice applies a repeated proposal again only if it adds to a counter.
	AddTwice Kind = "add-twice"
	// ForgetSums restores the results of a snapshot without their sums.
	ForgetSums Kind = "forget-sums"
	// SendWithdrawn sends a command although its caller was told that it is not done.
	SendWithdrawn Kind = "send-withdrawn"
	// OvertakeOwnWrite lets a small batch pass earlier batches of its node at the leader.
	OvertakeOwnWrite Kind = "overtake-own-write"
	// ForgetVote loses the vote at a restart.
	ForgetVote Kind = "forget-vote"
	// ReuseReadContext uses the context of a read round for another round.
	ReuseReadContext Kind = "reuse-read-context"
	// ReadInMinority answers a read without a round although leader and sender are not a majority.
	ReadInMinority Kind = "read-in-minority"
	// ReadInAnyTerm counts the sender of a read towards the majority, whatever its term.
	ReadInAnyTerm Kind = "read-in-any-term"
	// ReadBeforeFirstEntry answers a follower's read before the leader has applied an entry of its term.
	ReadBeforeFirstEntry Kind = "read-before-first-entry"
	// TrustFeed makes an observer continue with any feed, without comparing its last entries.
	TrustFeed Kind = "trust-feed"
	// DropChange loses every 64th change from the history that watches read.
	DropChange Kind = "drop-change"
	// StretchBeforeCommit relies on a longer TTL that the next leader may not know.
	StretchBeforeCommit Kind = "stretch-before-commit"
	// ShortenEarly commits a shorter TTL while the holder still relies on a longer TTL.
	ShortenEarly Kind = "shorten-early"
	// RenewInAnyTerm counts the sender of a renewal towards the majority, whatever its term.
	RenewInAnyTerm Kind = "renew-in-any-term"
	// StepDownAtOnce gives leadership up before a majority that is suddenly late can answer.
	StepDownAtOnce Kind = "step-down-at-once"
	// RenewAlone confirms renewals of sessions without asking a majority.
	RenewAlone Kind = "renew-alone"
	// GrantEarly ends a silent session before its holder gives it up.
	GrantEarly Kind = "grant-early"
	// RefusalIsCrash reports a crash without a FIN.
	RefusalIsCrash Kind = "refusal-is-crash"
	// ResetIsFIN mistakes the reset of a sentinel for a FIN.
	ResetIsFIN Kind = "reset-is-fin"
	// TrustProxy calls a sentinel direct although its source port has changed.
	TrustProxy Kind = "trust-proxy"
	// NoGoodbye lets a live node close a sentinel without a goodbye.
	NoGoodbye Kind = "no-goodbye"
	// KeepFIN keeps a FIN although its sender was heard of later.
	KeepFIN Kind = "keep-fin"
	// ExpireDeposed applies time and expired sessions that a deposed leader has proposed.
	ExpireDeposed Kind = "expire-deposed"
	// KeepOwnTime keeps an estimate of the agreed time that is ahead of a new leader's.
	KeepOwnTime Kind = "keep-own-time"
	// TokenReused gives the first slot of an empty queue the token 1.
	TokenReused Kind = "token-reused"
	// PromoteEarly makes voters of learners that lack a part of the log.
	PromoteEarly Kind = "promote-early"
	// ReuseID gives the Raft ID of a removed member to a new member.
	ReuseID Kind = "reuse-id"
	// StaleChange applies a configuration change that was made for an earlier configuration.
	StaleChange Kind = "stale-change"
	// CountRemoved counts voters that a change removes towards the quorum after it.
	CountRemoved Kind = "count-removed"
	// WaiterForgotten loses some notifications of waiting slots.
	WaiterForgotten Kind = "waiter-forgotten"
	// TrustHeartbeats considers a link healthy if small packets get through.
	TrustHeartbeats Kind = "trust-heartbeats"
	// KeepLeader keeps leadership although more nodes reach another voter.
	KeepLeader Kind = "keep-leader"
	// ForgetMoves gives each leader its own budget for moves of leadership.
	ForgetMoves Kind = "forget-moves"
	// StuckKeepsVote replaces only voters that are silent.
	StuckKeepsVote Kind = "stuck-keeps-vote"
	// SlowIsStuck calls a member stuck although the bytes of its entries arrive.
	SlowIsStuck Kind = "slow-is-stuck"
	// PromoteUntested gives a learner a vote without fresh evidence that it works.
	PromoteUntested Kind = "promote-untested"
	// GrowForUnsteady adds voters for a learner that keeps failing.
	GrowForUnsteady Kind = "grow-for-unsteady"
	// StayImpatient keeps a short election timeout although heartbeats take longer.
	StayImpatient Kind = "stay-impatient"
	// ForgetFailures lets each new leader begin without the members' histories.
	ForgetFailures Kind = "forget-failures"
	// LoadIsFault reports writes that wait in the leader's queue as a problem of their node.
	LoadIsFault Kind = "load-is-fault"
	// RenewWithoutApplying renews the sessions of a node that does not apply the log.
	RenewWithoutApplying Kind = "renew-without-applying"
	// RenewWithoutGrant renews a session whose node has not applied a grant or revocation for it.
	RenewWithoutGrant Kind = "renew-without-grant"
	// LagEndsSession makes renewals wait for entries that do not concern the session.
	LagEndsSession Kind = "lag-ends-session"
	// RenewWithoutWriting renews the sessions of a node whose proposals do not reach the leader.
	RenewWithoutWriting Kind = "renew-without-writing"
	// LeadByCopy lets a node accept a call for a group's leader because its copy of the state names it.
	LeadByCopy Kind = "lead-by-copy"
	// HideStall reports the last status of a stalled Raft loop as current.
	HideStall Kind = "hide-stall"
	// WaitForLog calls the program's log handler without a queue.
	WaitForLog Kind = "wait-for-log"
	// DialNameOnly dials a host name, and none of the member's known addresses.
	DialNameOnly Kind = "dial-name-only"
	// HideStaleness keeps the streams of a stale agent silent.
	HideStaleness Kind = "hide-staleness"
	// HandlesShareNames lets all handles of a client generate the same names for their slots.
	HandlesShareNames Kind = "handles-share-names"
	// ClientWithoutDeadline keeps the contexts of a client until its node applies the session's end.
	ClientWithoutDeadline Kind = "client-without-deadline"
	// EndIgnoresHandles ends the session of a client without waiting for its other handles.
	EndIgnoresHandles Kind = "end-ignores-handles"
)
