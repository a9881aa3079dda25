package main

import (
	"context"
	"os"

	"github.com/kith-go/kith/cmd/kith/internal/supervise"
)

// runHolder runs this command line in a holder process, with this process as its watchdog, and
// returns the error to exit with. done is false if this process is the holder, or needs no holder.
func (a *app) runHolder() (done bool, err error) {
	inTest := a.stdin != os.Stdin
	if a.holder != nil || inTest || !supervise.HasWatchdog {
		return false, nil
	}

	watchdog := supervise.Watchdog{
		Note:         a.note,
		CloseSession: closeSession,
		LostCode:     exitLost,
	}
	code, err := watchdog.Run()
	return true, &exitError{code, err}
}

// closeSession ends the session of a holder that was killed, so that others need not wait until
// it expires.
func closeSession(session supervise.Session) {
	agent := agentAddress{dial: session.API, token: session.Token, tokenFile: session.TokenFile, caFile: session.CAFile}
	c, err := agent.newClient()
	if err != nil {
		return
	}
	defer c.Close()

	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	c.EndSession(ctx, session.ID) // if this fails, the session expires
}

// supervisor returns a supervisor without jobs, for a slot that the session holds until held ends.
func (a *app) supervisor(s *session, held context.Context) *supervise.Supervisor {
	return &supervise.Supervisor{
		Stdin:  a.stdin,
		Stdout: a.childOutput(),
		Stderr: a.stderr,
		Note:   a.note,
		Holder: a.holder,
		Held:   held,
		Session: supervise.Session{
			ID:    s.ID(),
			API:   s.agent.dial,
			Token: s.agent.token,
			Left:  s.Left,
			Grace: s.grace,

			TokenFile: s.agent.tokenFile,
			CAFile:    s.agent.caFile,
		},
	}
}
