package doctor

import (
	"strings"

	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// countsOf returns the numbers that have a limit. It visits all queues.
func countsOf(m *state.Machine) health.Counts {
	var longest state.Queue
	for _, kind := range []statepb.QueueName_Kind{statepb.QueueName_LOCK, statepb.QueueName_GROUP} {
		for q := range m.Queues(kind, "", "") {
			if len(q.Slots) > len(longest.Slots) {
				longest = q
			}
		}
	}

	return health.Counts{
		Sessions:  health.Count{Used: m.Counts().Sessions, Limit: int(m.Limits().GetSessions())},
		Observers: health.Count{Used: len(m.Observers()), Limit: state.MaxObservers},
		Slots:     health.Count{Used: len(longest.Slots), Limit: int(m.Limits().GetQueueSlots())},
		QueueKind: strings.ToLower(longest.Kind.String()),
		QueueName: longest.Name,
	}
}
