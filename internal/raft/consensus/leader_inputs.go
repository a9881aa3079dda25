package consensus

import (
	"context"
	"log/slog"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/links"
	"github.com/kith-go/kith/internal/raft/consensus/proposal"
	"github.com/kith-go/kith/internal/raft/consensus/session"
	"github.com/kith-go/kith/internal/raft/consensus/store"
	"github.com/kith-go/kith/internal/timeline"
)

// leaderInputs are the parts of a member that a leader may use. They outlast its term.
type leaderInputs struct {
	*facts
	member leaderHost

	log          *slog.Logger
	timeline     *timeline.Log
	replaceAfter time.Duration

	inbox       *inbox
	proposeNext *time.Timer
	proposals   *proposal.Pending
	reads       *reads
	sessions    *session.Manager

	store    *store.Store
	links    *links.Monitor
	settling *settling
	attached map[uint64]*attachment // read-only
}

// leaderHost is what a leader asks of its member.
type leaderHost interface {
	rawNode() *raft.RawNode
	leading() *leader
	isOverloaded() bool
	describeStall(idle time.Duration) string
	ignoresRefusals() bool
	oldestKeepable() uint64

	peer(id uint64) *peer
	allPeers() map[uint64]*peer
	zone(name string) (zone string, known bool)
	majorityTime(of func(*peer) time.Duration) time.Duration
	obstacleTo(level uint64) *obstacle
	send(to uint64, kind link.Kind, body []byte) bool
	sendMessage(msg *pb.Message) bool

	Context() context.Context
	spawn(fn func()) bool
	// These block, so they need a goroutine of spawn.
	proposeFeature(level uint64)
	removeObservers(ctx context.Context, ids ...uint64) error
}

func (m *member) leaderInputs() leaderInputs {
	return leaderInputs{
		facts:        &m.facts,
		member:       m,
		log:          m.log,
		timeline:     m.cfg.Timeline,
		replaceAfter: m.cfg.ReplaceAfter,
		inbox:        m.inbox,
		proposeNext:  m.proposeNext,
		proposals:    m.proposals,
		reads:        &m.reads,
		sessions:     m.sessions,
		store:        m.store,
		links:        m.links,
		settling:     &m.settling,
		attached:     m.served.attached,
	}
}

func (m *member) rawNode() *raft.RawNode { return m.node }
func (m *member) leading() *leader       { return m.leader }
func (m *member) isOverloaded() bool     { return m.queued.Load() }
