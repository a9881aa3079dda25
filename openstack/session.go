package openstack

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack"
	tokens2 "github.com/gophercloud/gophercloud/v2/openstack/identity/v2/tokens"
	tokens3 "github.com/gophercloud/gophercloud/v2/openstack/identity/v3/tokens"

	"github.com/kith-go/kith/internal/base/retry"
)

const (
	// loginTimeout limits one attempt to log in.
	loginTimeout = 30 * time.Second
	// renewBefore is how long before a token expires the next login starts. Callers use the old token meanwhile.
	// Tokens that live less than twice as long are replaced when they have expired.
	renewBefore = 5 * time.Minute
	// patience is how long calls wait and repeat requests if their context has no deadline.
	patience = time.Minute
	// The delay before a request is repeated doubles from minBackoff to maxBackoff.
	minBackoff = 100 * time.Millisecond
	maxBackoff = 5 * time.Second
	// refusedFor is how long the client does not retry wrong credentials, because retries can lock a
	// user out.
	refusedFor = time.Minute
)

// token is a token of the identity service with its service catalogue. It does not change.
type token struct {
	id       string
	renew    time.Time // when to start the next login
	expires  time.Time
	endpoint func(context.Context, *gophercloud.ProviderClient, gophercloud.EndpointOpts) (string, error)
	services sync.Map // service type → *gophercloud.ServiceClient
}

// usable reports whether a request can be sent with t, if the service has not refused it before.
func (t *token) usable(refused string) bool {
	return t != nil && t.id != refused && time.Now().Before(t.expires)
}

// session holds the current token and replaces it, with one login at a time.
type session struct {
	settings settings
	client   http.Client
	logger   *slog.Logger
	ctx      context.Context // the context of logins; ends with close
	stop     context.CancelCauseFunc
	current  atomic.Pointer[token]

	mu       sync.Mutex
	latest   *login // nil before the first
	failures int    // logins that failed since the last success
	failure  error  // the error of the last failed login
	logins   sync.WaitGroup
}

// login is an attempt to log in. After done is closed, err says why it failed.
type login struct {
	done    chan struct{}
	err     error
	retryAt time.Time // earliest time of the next attempt
}

func newSession(settings settings, transport http.RoundTripper, logger *slog.Logger) *session {
	if settings.identity.User != nil {
		transport = basicAuth{url: settings.identity, next: transport}
	}
	s := &session{settings: settings, client: http.Client{Transport: transport}, logger: logger}
	s.ctx, s.stop = context.WithCancelCause(context.Background())
	return s
}

// close cancels a login in progress and waits for it. Later logins fail with ErrClosed.
func (s *session) close() {
	s.mu.Lock()
	s.stop(ErrClosed)
	s.mu.Unlock()
	s.logins.Wait()
}

// token returns a token other than refused. The argument refused is the token that a service has
// just answered with 401, or "". If there is no other token, token waits for a login, until ctx
// ends, or for a minute if ctx has no deadline.
func (s *session) token(ctx context.Context, refused string) (*token, error) {
	if t := s.current.Load(); t.usable(refused) {
		if time.Now().After(t.renew) {
			s.login(refused) // in the background
		}
		return t, nil
	}
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, patience)
		defer cancel()
	}
	for {
		l := s.login(refused)
		if l == nil {
			return s.current.Load(), nil
		}
		select {
		case <-l.done:
			if l.err != nil && !temporary(l.err) {
				return nil, l.err
			}
		case <-ctx.Done():
			return nil, fmt.Errorf("%w while waiting for a login%s", context.Cause(ctx), s.lastFailure())
		}
	}
}

// login returns the login in progress, and starts one if no login is running. It returns nil if the
// current token needs no replacement, and the latest login if the credentials were refused less than
// refusedFor ago.
func (s *session) login(refused string) *login {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.current.Load(); t.usable(refused) && time.Now().Before(t.renew) {
		return nil
	}
	if s.ctx.Err() != nil {
		return failedLogin(context.Cause(s.ctx))
	}
	var wait time.Duration
	if last := s.latest; last != nil {
		select {
		case <-last.done:
		default:
			return last
		}
		wait = time.Until(last.retryAt)
		if wait > 0 && last.err != nil && !temporary(last.err) {
			return last
		}
	}
	l := &login{done: make(chan struct{})}
	s.latest = l
	s.logins.Go(func() { s.run(l, wait) })
	return l
}

func failedLogin(err error) *login {
	l := &login{done: make(chan struct{}), err: err}
	close(l.done)
	return l
}

// run waits, and then logs in once. It does not depend on the context of a caller, so that one
// caller that gives up does not delay the others.
func (s *session) run(l *login, wait time.Duration) {
	defer close(l.done)
	if l.err = sleep(s.ctx, wait); l.err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(s.ctx, loginTimeout)
	defer cancel()
	t, err := s.authenticate(ctx)
	err = s.settings.hideSecrets(err)
	if s.ctx.Err() != nil {
		err = context.Cause(s.ctx)
	}

	s.mu.Lock()
	if err == nil {
		s.current.Store(t)
		s.failures, s.failure = 0, nil
		// A service that refuses valid tokens must not cause a login for each request.
		l.retryAt = earlier(t.expires, time.Now().Add(time.Second))
	} else {
		l.err, s.failure = err, err
		l.retryAt = time.Now().Add(backoff(s.failures))
		if !temporary(err) {
			l.retryAt = time.Now().Add(refusedFor)
		}
		s.failures++
	}
	s.mu.Unlock()
	if err != nil && s.ctx.Err() == nil {
		s.logger.Warn("openstack: login failed", "url", s.settings.auth.IdentityEndpoint, "error", err)
	}
}

// lastFailure describes why there is no token, for an error message.
func (s *session) lastFailure() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure == nil {
		return ""
	}
	return " (last attempt: " + s.failure.Error() + ")"
}

// authenticate asks the identity service for a token.
func (s *session) authenticate(ctx context.Context) (*token, error) {
	start := time.Now()
	provider, err := openstack.NewClient(s.settings.auth.IdentityEndpoint)
	if err != nil {
		return nil, asReply(opLogin, err)
	}
	provider.HTTPClient = s.client
	if err := openstack.Authenticate(ctx, provider, s.settings.auth); err != nil {
		return nil, asReply(opLogin, err)
	}
	t := &token{id: provider.Token()}
	var issued, expires time.Time
	// Authenticate has decoded the catalogue before, so decoding cannot fail here.
	switch result := provider.GetAuthResult().(type) {
	case tokens3.CreateResult:
		catalog, _ := result.ExtractServiceCatalog()
		t.endpoint = func(ctx context.Context, p *gophercloud.ProviderClient, eo gophercloud.EndpointOpts) (string, error) {
			return openstack.V3Endpoint(ctx, p, catalog, eo)
		}
		var times struct {
			Issued time.Time `json:"issued_at"`
		}
		result.ExtractInto(&times)
		issued, expires = times.Issued, result.TokenExpiry()
	case tokens2.CreateResult:
		catalog, _ := result.ExtractServiceCatalog()
		t.endpoint = func(ctx context.Context, p *gophercloud.ProviderClient, eo gophercloud.EndpointOpts) (string, error) {
			return openstack.V2Endpoint(ctx, p, catalog, eo)
		}
		issued, _ = http.ParseTime(result.Header.Get("Date"))
		expires = result.TokenExpiry()
	default:
		return nil, errors.New("cannot renew a token: use a password or an application credential")
	}
	t.expires, t.renew = lifetime(start, issued, expires)
	return t, nil
}

// lifetime returns when a token expires and when to replace it, on this machine's clock. The token
// was requested at start. The times issued and expires are on the clock of the identity service,
// which may differ. If they are missing, the client learns of the expiry when a service answers with
// 401.
func lifetime(start, issued, expires time.Time) (end, renew time.Time) {
	life := expires.Sub(issued)
	if issued.IsZero() || life <= 0 {
		life = time.Hour
	}
	end = start.Add(life)
	if life > 2*renewBefore {
		return end, end.Add(-renewBefore)
	}
	return end, end
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// backoff returns the delay after a number of earlier failures. It is random, so that the programs
// of a cluster do not all retry at the same moment.
func backoff(failures int) time.Duration {
	return retry.Jitter(retry.Backoff{Min: minBackoff, Max: maxBackoff}.After(failures + 1))
}

// sleep waits for d. If ctx ends first, it returns the cause.
func sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return context.Cause(ctx)
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
