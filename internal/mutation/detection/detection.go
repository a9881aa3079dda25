// Package detection lists the test that catches each deliberate bug. "make mutations" runs the tests
// with their bugs, and "make check" runs the tests of the safety rules without them.
package detection

import (
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/mutation"
)

// A Detection is a test that must fail with a bug, and pass without it.
type Detection struct {
	Bug     mutation.Kind
	Package string   // the directory, from the root of the repository
	Run     string   // the pattern for go test -run
	Args    []string // further flags of the test binary, for the run with the bug
}

// Test returns the name of the test, without subtests.
func (d Detection) Test() string {
	pattern, _, _ := strings.Cut(d.Run, "/")
	return strings.Trim(pattern, "^$")
}

// IsSafety is false for the few bugs that cost only availability. Only their tests may be costly.
func (d Detection) IsSafety() bool {
	return !slices.Contains([]mutation.Kind{
		mutation.DialNameOnly,
		mutation.RenewWithoutWriting,
		mutation.StepDownAtOnce,
		mutation.TrustHeartbeats,
	}, d.Bug)
}

// UntilCaught returns the flags with which a random test tries seeds until one fails. Go's scheduler
// decides which do, so there are many. Those after the first failure cost nothing.
func UntilCaught() []string { return []string{"-faults.seeds", "40", "-test.failfast"} }

// All returns a detection for each bug.
func All() []Detection {
	return []Detection{
		{mutation.SkipSync, "./tests/cluster/consensus", "^TestPowerLossOnAllNodes$", nil},
		{mutation.ReadLocally, "./tests/cluster/consensus", "^TestNoStaleReadsFromDeposedLeader$", nil},
		{mutation.LeaseRead, "./tests/cluster/consensus", "^TestNoStaleReadsFromDeposedLeader$", nil},
		{mutation.ApplyTwice, "./tests/faults", "^TestRandomFaults$", UntilCaught()},
		{mutation.AddTwice, "./tests/faults", "^TestRandomFaults$", UntilCaught()},
		{mutation.ForgetSums, "./internal/raft/state", "^TestRepeatedAddReturnsFirstResult$", nil},
		{mutation.SendWithdrawn, "./tests/faults", "^TestWithdrawnWritesAreNotDone$", nil},
		{mutation.OvertakeOwnWrite, "./internal/raft/consensus", "^TestLeaderKeepsOrderOfEachNode$", nil},
		{mutation.ForgetVote, "./internal/raft/consensus", "^TestOneVotePerTerm$", nil},
		{mutation.VoteBeforeSync, "./internal/raft/consensus", "^TestPromisesFollowSync$", nil},
		{mutation.AcknowledgeBeforeSync, "./internal/raft/consensus", "^TestPromisesFollowSync$", nil},
		{mutation.LeadBeforeSync, "./internal/raft/consensus", "^TestLeadsOnlyInStoredTerm$", nil},
		{mutation.AskBeforeSync, "./internal/raft/consensus", "^TestAsksForVotesWithStoredLog$", nil},
		{mutation.ChangeBeforeSync, "./internal/raft/consensus", "^TestChangeFollowsSync$", nil},
		{mutation.ReuseReadContext, "./internal/raft/consensus", "^TestLateReadIndexAnswer$", nil},
		{mutation.ReadInMinority, "./internal/raft/consensus", "^TestReadWithoutRoundNeedsMajority$", nil},
		{mutation.ReadInAnyTerm, "./internal/raft/consensus", "^TestReadWithoutRoundNeedsSameTerm$", nil},
		{mutation.ReadBeforeFirstEntry, "./internal/raft/consensus", "^TestReadWithoutRoundNeedsFirstEntry$", nil},
		{mutation.TrustFeed, "./internal/raft/consensus", "^TestObserverHaltsAtFork$", nil},
		{mutation.DropChange, "./tests/faults", "^TestRandomFaults$", UntilCaught()},
		{mutation.StretchBeforeCommit, "./internal/raft/consensus/session", "^TestStretchKeepsPromises$", nil},
		{mutation.ShortenEarly, "./tests/cluster/api", "^TestStretchedHolderStopsFirst$", nil},
		{mutation.RenewInAnyTerm, "./internal/raft/consensus", "^TestRenewalWithoutReadRound$", nil},
		{mutation.StepDownAtOnce, "./tests/cluster/api", "^TestSuddenLoadCostsNothing$", nil},
		{mutation.RenewAlone, "./tests/cluster/api", "^TestSessionEndsAtHolderFirst$", nil},
		{mutation.GrantEarly, "./tests/cluster/api", "^TestSilentNodeKeepsLockUntilTTL$", nil},
		{mutation.RefusalIsCrash, "./tests/cluster/api", "^TestRefusalIsNoCrash$/^firewall$", nil},
		{mutation.ResetIsFIN, "./tests/cluster/api", "^TestRefusalIsNoCrash$/^firewall_that", nil},
		{mutation.TrustProxy, "./tests/cluster/api", "^TestRefusalIsNoCrash$/^proxy$", nil},
		{mutation.NoGoodbye, "./internal/net/link", "^TestSentinelEnds$", nil},
		{mutation.KeepFIN, "./internal/raft/consensus", "^TestCrashDetection$", nil},
		{mutation.KeepOwnTime, "./tests/cluster/api", "^TestTTLIsKeptWhenSurvivorLeads$", nil},
		{mutation.ExpireDeposed, "./internal/raft/state", "^TestTimeCountsOnlyInItsTerm$", nil},
		{mutation.TokenReused, "./tests/faults", "^TestRandomFaults$", UntilCaught()},
		{mutation.PromoteEarly, "./internal/raft/consensus/planner", "^TestController$", nil},
		{mutation.ReuseID, "./internal/raft/state", "^TestScripts$", nil},
		{mutation.StaleChange, "./internal/raft/state", "^TestScripts$", nil},
		{mutation.CountRemoved, "./internal/raft/consensus/planner", "^TestController$", nil},
		{mutation.DiffAgreed, "./internal/node/peerlist", "^TestOldFileChangesNothing$", nil},
		{mutation.IgnoreRivals, "./tests/cluster/discovery", "^TestRivalsFormOneCluster$", nil},
		{mutation.TrustOneAnswer, "./tests/cluster/setup", "^TestWrongAnswersCostNothing$/^one_answer$", nil},
		{mutation.RemoveMajority, "./tests/cluster/setup", "^TestListWithoutMostVoters$/^corrected$", nil},
		{mutation.ForgetFormerVoters, "./tests/cluster/setup", "^TestSwapLetsNoWrongFileApply$", nil},
		{mutation.WaiterForgotten, "./tests/faults", "^TestRandomFaults$", UntilCaught()},
		{mutation.ShardTrustPlan, "./tests/faults", "^TestRandomFaultsWithShards$", UntilCaught()},
		{mutation.ShardOutlivesSession, "./tests/faults", "^TestRandomFaultsWithShards$", UntilCaught()},
		{mutation.ShardCallRepeated, "./tests/faults", "^TestRandomFaultsWithShards$", UntilCaught()},
		{mutation.TrustHeartbeats, "./tests/faults", "^TestHalfFailures$/^large_packets_from/^leader", nil},
		{mutation.KeepLeader, "./tests/faults", "^TestVoterCutFromLeaderKeepsItsLocks$", nil},
		{mutation.RenewWithoutApplying, "./tests/faults", "^TestNodeThatAppliesNothingLosesItsLocks$", nil},
		{mutation.RenewWithoutGrant, "./internal/raft/consensus", "^TestRenewalsOfNodeThatIsBehind$", nil},
		{mutation.LagEndsSession, "./tests/faults", "^TestBurstCostsNoLock$/^follower$", nil},
		{mutation.ForgetMoves, "./tests/faults", "^TestLeadershipSettles$", nil},
		{mutation.StuckKeepsVote, "./internal/raft/consensus/planner", "^TestController$", nil},
		{mutation.SlowIsStuck, "./tests/faults", "^TestVotesFollowWork$/^slow_voter$", nil},
		{mutation.PromoteUntested, "./tests/faults", "^TestVotesFollowWork$/^stuck_learner$", nil},
		{mutation.GrowForUnsteady, "./internal/raft/consensus/planner", "^TestController$", nil},
		{mutation.StayImpatient, "./tests/faults", "^TestShortTimeoutsSettleOnNarrowLinks$", nil},
		{mutation.ForgetFailures, "./tests/faults", "^TestProbationOutlastsLeaders$", nil},
		{mutation.LoadIsFault, "./tests/faults", "^TestOverloadLeavesNodesReady$", nil},
		{mutation.RenewWithoutWriting, "./tests/faults", "^TestHalfFailures$/^large_packets_from/^follower", nil},
		{mutation.JournalForgetsRequests, "./tests/faults", "^TestRandomFaultsWithRequests$", UntilCaught()},
		{mutation.JournalUnfenced, "./shard", "^TestFormerOwnerCannotAppend$", nil},
		{mutation.ForwardRepeated, "./tests/faults", "^TestRandomForwarding$", UntilCaught()},
		{mutation.ForwardWithoutDuty, "./tests/faults", "^TestRandomForwarding$", UntilCaught()},
		{mutation.ForwardDeniesRun, "./tests/faults", "^TestRandomForwarding$", UntilCaught()},
		{mutation.HideStall, "./tests/faults", "^TestStalledLeaderSaysSo$", nil},
		{mutation.WaitForLog, "./tests/cluster/operations", "^TestBlockedLog$", nil},
		{mutation.DialNameOnly, "./tests/cluster/discovery", "^TestRestartsWhileDNSIsDown$", nil},
		{mutation.HideStaleness, "./httpapi", "^TestStaleAgentSaysSo$", nil},
		{mutation.HandlesShareNames, "./tests/cluster/api", "^TestHandlesAreSeparateHolders$", nil},
		{mutation.ClientWithoutDeadline, "./tests/cluster/api", "^TestClientContextsEndFirst$/^paused$", nil},
		{mutation.EndIgnoresHandles, "./tests/cluster/api", "^TestClientContextsEndFirst$/^paused$", nil},
		{mutation.TakeBackWithoutName, "./tests/impatient", "^TestEachMoment$/^client$", nil},
		{mutation.TakeBackOnce, "./tests/impatient", "^TestEachMoment$/^proxy$", nil},
		{mutation.KeepBudgets, "./tests/impatient", "^TestEachMoment$/^HTTP$", nil},
		{mutation.RateLimitTrustsCopy, "./ratelimit", "^TestExactUnderFaults$", nil},
		{mutation.RateLimitTrustsExpired, "./ratelimit", "^TestCutOffNodeRefusesUntilWindowEnds$", nil},
		{mutation.RateLimitKeepsDamaged, "./ratelimit", "^TestNoClientIsRefusedForEver$", nil},
		{mutation.RateLimitKeepsProbe, "./ratelimit", "^TestNoClientIsRefusedForEver$", []string{"-seeds", "10", "-test.failfast"}},
	}
}
