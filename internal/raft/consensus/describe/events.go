// Package describe puts changes of the replicated state into words, for the timeline.
package describe

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/timeline"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// namedLosses is how many locks and groups of one session an event describes.
const namedLosses = 10

// NextEvent describes the first of the events, and returns how many events the description covers.
// The locks and groups that end with one session are one event, so that they do not push all other
// events out of the timeline.
func NextEvent(events []state.Event) (e timeline.Event, covered int) {
	first := events[0]
	e.Kind, e.Text, e.Cause = describeEvent(first)
	e.ID = fmt.Sprint("entry ", first.Index)

	sameEnd := func(other state.Event) bool {
		return other.Queue != "" && other.End != state.SessionOpen && other.Index == first.Index && other.Session == first.Session
	}
	for covered < len(events) && sameEnd(events[covered]) {
		covered++
	}
	if covered > 1 {
		e.Kind, e.Text = describeLosses(events[:covered])
	}
	return e, max(covered, 1)
}

// describeLosses describes several locks and groups that one session has lost, the groups first.
func describeLosses(losses []state.Event) (timeline.Kind, string) {
	isGroup := func(e state.Event) bool { return e.Kind == statepb.QueueName_GROUP }
	locks := slices.DeleteFunc(slices.Clone(losses), isGroup)
	groups := slices.DeleteFunc(slices.Clone(losses), func(e state.Event) bool { return !isGroup(e) })

	kind, counts := timeline.Lock, []string{}
	if len(groups) > 0 {
		kind, counts = timeline.Group, append(counts, phrase.Count(len(groups), "group"))
	}
	if len(locks) > 0 {
		counts = append(counts, phrase.Count(len(locks), "lock"))
	}

	var parts []string
	for _, e := range append(groups, locks...)[:min(len(losses), namedLosses)] {
		_, text, _ := describeEvent(e)
		parts = append(parts, text)
	}

	if more := len(losses) - len(parts); more > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", more))
	}

	return kind, fmt.Sprintf("%s has lost %s (%s)",
		sessionOwner(losses[0]), strings.Join(counts, " and "), strings.Join(parts, "; "))
}

// sessionOwner names the owner of the session that an event is about.
func sessionOwner(e state.Event) string {
	node := cmp.Or(e.Node, "a former node") // the session of a client can outlast an observer
	if e.Client {
		return "a client of " + node
	}
	return node
}

func describeEvent(e state.Event) (kind timeline.Kind, text, cause string) {
	owner := sessionOwner(e)
	ended := map[state.SessionEnd]string{
		state.SessionClosed:   owner + " has ended its session",
		state.SessionLost:     "the session of " + owner + " was lost",
		state.SessionReplaced: owner + " has restarted",
	}[e.End]
	if e.Queue == "" {
		return timeline.Session, ended, ""
	}

	kind, member := timeline.Lock, e.Member
	if e.Kind == statepb.QueueName_GROUP {
		kind = timeline.Group
	}
	if e.Node != "" && e.Node != member {
		member += " (on " + e.Node + ")"
	}

	text = fmt.Sprintf("%s %s: ", kind, e.Queue)
	switch {
	case e.Joined:
		return kind, text + member + " leads", "it is the first member"
	case e.Revoked:
		return kind, text + member + " was asked to release it", ""
	case e.Next != "" && kind == timeline.Lock:
		text += fmt.Sprintf("%s holds it instead of %s", e.Next, member)
	case e.Next != "":
		text += fmt.Sprintf("%s leads instead of %s", e.Next, member)
	case kind == timeline.Lock:
		text += member + " no longer holds it"
	default:
		text += member + " is no longer a member"
	}
	return kind, text, cmp.Or(ended, member+" has left the group")
}
