package transport

import (
	"context"
	"encoding/json"
	"time"
)

const (
	// SubjectPing replies with the body of the request.
	SubjectPing = "kith.ping"
	// SubjectInfo replies with an Info as JSON.
	SubjectInfo = "kith.info"

	// SubjectTimeline replies with the events of kith.Node.Timeline as JSON. The body of the request
	// is empty, or a time in RFC 3339 format that selects only later events. Package kith handles
	// SubjectTimeline and SubjectCheckup.
	SubjectTimeline = "kith.timeline"
	// SubjectCheckup replies with a kith.Checkup as JSON, without the names in Load.Usage.
	SubjectCheckup = "kith.checkup"
)

// Info is what a node reports under kith.info.
type Info struct {
	// Name is the node's name.
	Name string `json:"name"`
	// Incarnation changes with every start of the node.
	Incarnation uint64 `json:"incarnation"`
	// Version is the release of kith that the node runs.
	Version string `json:"version"`
	// Uptime is the time since the node started.
	Uptime time.Duration `json:"uptime_ns"`
	// Subjects describes the handlers of the node.
	Subjects []SubjectStats `json:"subjects"`
}

// Info returns what this node reports under kith.info.
func (m *Messenger) Info() Info {
	return Info{
		Name: m.self.Name, Incarnation: m.self.Incarnation, Version: m.config.Version,
		Uptime: time.Since(m.started), Subjects: m.Stats().Subjects,
	}
}

// handleBuiltin adds the handlers that every node has. Middleware does not apply to them.
func (m *Messenger) handleBuiltin() {
	m.services.bySubject[SubjectPing] = newService(m, SubjectPing, func(_ context.Context, r Message) (Message, error) {
		return Message{Body: r.Body}, nil
	}, nil, nil)
	m.services.bySubject[SubjectInfo] = newService(m, SubjectInfo, func(context.Context, Message) (Message, error) {
		body, err := json.Marshal(m.Info())
		return Message{Header: Header{ContentType: "application/json"}, Body: body}, err
	}, nil, []HandleOption{Concurrency(4), Queue(1 << 10)})
	for subject, h := range m.config.Builtin {
		m.services.bySubject[subject] = newService(m, subject, h, nil, []HandleOption{Concurrency(16), Queue(1 << 10)})
	}
	m.services.bySubject[subjectSubscribed] = newService(m, subjectSubscribed, m.awaitSubscribed, nil, nil)
	m.services.bySubject[subjectHandlers] = newService(m, subjectHandlers, m.listHandlers, nil, []HandleOption{Concurrency(1 << 16)})
}
