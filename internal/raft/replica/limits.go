package replica

import (
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtype"
)

// PublicLimits returns the limits that programs can set. l may be nil.
func PublicLimits(l *statepb.Limits) kithtype.Limits {
	return kithtype.Limits{
		StateBytes:    l.GetStateBytes(),
		KeyBytes:      l.GetKeyBytes(),
		ValueBytes:    l.GetValueBytes(),
		TxnOps:        l.GetTxnOps(),
		HistoryEvents: l.GetHistoryEvents(),
		HistoryBytes:  l.GetHistoryBytes(),
		QueueSlots:    l.GetQueueSlots(),
		Sessions:      l.GetSessions(),
		Events:        l.GetEvents(),
	}
}
