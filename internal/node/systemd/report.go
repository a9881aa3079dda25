package systemd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/node/health"
)

const (
	// reportInterval is the longest time between two looks at the node.
	reportInterval = time.Second
	// extension is the time that each message asks for. It allows for a program that keeps all
	// processors busy.
	extension = 30 * time.Second
	// maxStatus limits the characters of the status line. systemd drops messages above 4 KiB.
	maxStatus = 900
)

// report sends a message after each change and at intervals, until the service closes.
func (s *Service) report() {
	interval := reportInterval
	if s.watchdog > 0 {
		interval = min(interval, s.watchdog/4)
	}

	var told []string // the facts that systemd has received
	for stopping := s.running.Done(); ; {
		last := wakeup.IsClosed(s.closing)
		facts, requests := s.message(last)

		news := slices.DeleteFunc(slices.Clone(facts), func(fact string) bool { return slices.Contains(told, fact) })
		if lines := append(news, requests...); len(lines) > 0 && s.notify(strings.Join(lines, "\n")) == nil {
			told = facts
		}
		if last {
			return
		}

		select {
		case <-time.After(interval):
		case <-s.changed:
		case <-stopping:
			stopping = nil
		case <-s.closing:
		}
	}
}

// message returns the lines for the present state: facts, which systemd remembers, and requests for
// more time. last says that the process is about to end.
func (s *Service) message(last bool) (facts, requests []string) {
	now, stopping := s.current(), s.running.Err() != nil
	status, live := s.examine(now, stopping)

	var extend time.Duration
	switch {
	case stopping:
		facts, status = append(facts, daemon.SdNotifyStopping), "stopping"
		if extend = extension; !now.stopSteps {
			extend = time.Until(now.stepsEnd.Add(extension))
		}
	case now.ready:
		facts = append(facts, daemon.SdNotifyReady)
	default:
		extend = extension
	}
	if last {
		status = cmp.Or(now.failure, "stopped")
	}

	if live && s.watchdog > 0 {
		requests = append(requests, daemon.SdNotifyWatchdog)
	}
	if live && extend > 0 {
		requests = append(requests, fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", extend.Microseconds()))
	}
	return append(facts, "STATUS="+oneLine(status)), requests
}

// examine returns the status line, and whether /livez passes. The end of the node is no failure
// during the stop.
func (s *Service) examine(now state, stopping bool) (status string, live bool) {
	if now.node == nil {
		return cmp.Or(now.text, "starting"), true
	}
	if now.node.Context().Err() != nil {
		return "the node has ended", stopping
	}

	seen := now.node.Status()
	if err := health.CheckLive(seen, time.Now()); err != nil {
		return err.Error(), false
	}

	switch status = health.Summary(seen); {
	case !wakeup.IsClosed(s.setUp):
		status = "setting up; " + status
	case !now.ready:
		status = "waiting for /readyz; " + status
	}
	return status, true
}

// oneLine makes a text fit into a message, in which each line is a command.
func oneLine(text string) string {
	text = strings.ToValidUTF8(strings.ReplaceAll(text, "\x00", " "), "?")
	return fmt.Sprintf("%.*s", maxStatus, strings.Join(strings.Fields(text), " "))
}
