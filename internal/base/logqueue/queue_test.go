package logqueue_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/slogtest"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/logqueue"
)

func TestIsHandler(t *testing.T) {
	var out bytes.Buffer
	var queue *logqueue.Queue
	slogtest.Run(t, func(*testing.T) slog.Handler {
		out.Reset()
		log, q := logqueue.Wrap(slog.New(slog.NewJSONHandler(&out, nil)))
		queue = q
		return log.Handler()
	}, func(t *testing.T) (record map[string]any) {
		for !queue.Flush() {
		}
		if err := json.Unmarshal(out.Bytes(), &record); err != nil {
			t.Fatal(err)
		}
		return record
	})
}

// stuck is a handler whose method of this name blocks until open is closed.
type stuck struct {
	slog.Handler
	method string
	open   chan struct{}
}

func (s stuck) wait(method string) {
	if s.method == method {
		<-s.open
	}
}

func (s stuck) Enabled(ctx context.Context, level slog.Level) bool {
	s.wait("Enabled")
	return s.Handler.Enabled(ctx, level)
}

func (s stuck) Handle(ctx context.Context, r slog.Record) error {
	s.wait("Handle")
	return s.Handler.Handle(ctx, r)
}

func (s stuck) WithAttrs(attrs []slog.Attr) slog.Handler {
	s.wait("WithAttrs")
	return stuck{s.Handler.WithAttrs(attrs), s.method, s.open}
}

func (s stuck) WithGroup(name string) slog.Handler {
	s.wait("WithGroup")
	return stuck{s.Handler.WithGroup(name), s.method, s.open}
}

func (s stuck) LogValue() slog.Value {
	s.wait("LogValue")
	return slog.StringValue("late")
}

func TestBlockedHandler(t *testing.T) {
	for _, method := range []string{"Enabled", "Handle", "WithAttrs", "WithGroup", "LogValue"} {
		t.Run(method, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var out bytes.Buffer
				h := stuck{slog.NewTextHandler(&out, &slog.HandlerOptions{AddSource: true}), method, make(chan struct{})}
				log, queue := logqueue.Wrap(slog.New(h))

				const kept, lost = 4096, 10
				began, names := time.Now(), []string{""}
				for i := range kept + lost {
					names[0] = fmt.Sprint("n", i)
					log.With("a", 1).WithGroup("g").Info("hello", "names", names, "value", h)
				}

				time.Sleep(4 * time.Second)
				if p := queue.Problems(); p != nil {
					t.Errorf("too early: %q", p)
				}
				time.Sleep(time.Second)
				if p := queue.Problems(); len(p) != 1 || !strings.Contains(p[0], "log is blocked") {
					t.Errorf("problems: %q", p)
				}

				close(h.open)
				synctest.Wait()
				log.Info("again")
				queue.Close()
				if p := queue.Problems(); p != nil || queue.Dropped() != lost {
					t.Errorf("afterwards: %q, %d dropped", p, queue.Dropped())
				}

				lines := strings.Split(strings.TrimSpace(out.String()), "\n")
				if len(lines) != kept+2 {
					t.Fatalf("%d lines", len(lines))
				}
				for i, line := range lines[:kept] {
					if !strings.HasPrefix(line, "time="+began.Format("2006-01-02T15:04:05.000")) || !strings.Contains(line, "queue_test.go") ||
						!strings.HasSuffix(line, fmt.Sprintf("msg=hello a=1 g.names=[n%d] g.value=late", i)) {
						t.Fatalf("line %d: %s", i, line)
					}
				}
				if !strings.HasSuffix(lines[kept], `too slow" count=10`) || !strings.HasSuffix(lines[kept+1], "msg=again") {
					t.Errorf("the log ends with %q", lines[kept:])
				}
			})
		})
	}
}

func TestCloseLeavesBlockedHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		h := stuck{slog.NewTextHandler(&out, nil), "Handle", make(chan struct{})}
		log, queue := logqueue.Wrap(slog.New(h))
		log.Info("first")
		log.Info("second")

		began := time.Now()
		same, shared := logqueue.Wrap(log.With("part", "inner"))
		same.Info("third")
		shared.Close() // not its queue
		queue.Close()
		queue.Close()
		if took := time.Since(began); took != time.Second || shared.Dropped() != 2 {
			t.Errorf("Close took %v, and dropped %d", took, shared.Dropped())
		}

		close(h.open)
		synctest.Wait()
		if got := out.String(); !strings.HasSuffix(got, "msg=first\n") {
			t.Errorf("written after Close: %s", got)
		}
	})
}

func TestLevels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		var level slog.LevelVar
		h := stuck{slog.NewTextHandler(&out, &slog.HandlerOptions{Level: &level}), "Handle", make(chan struct{})}
		log, queue := logqueue.Wrap(slog.New(h))

		// Records that the handler ignores take no room.
		log.Info("first")
		time.Sleep(time.Minute)
		for range 5000 {
			log.Debug("ignored")
		}
		close(h.open)
		queue.Flush()

		level.Set(slog.LevelDebug)
		time.Sleep(time.Second)
		log.Debug("wanted")
		log.Debug("wanted")
		queue.Flush()

		if got := out.String(); queue.Dropped() != 0 || strings.Count(got, "\n") != 3 || strings.Count(got, "wanted") != 2 {
			t.Errorf("%d dropped, and written:\n%s", queue.Dropped(), got)
		}
	})
}
