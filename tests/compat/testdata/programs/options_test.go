package programs

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/kv"
)

// signer is a transport that adds a token. A nil signer adds the default one.
type signer struct{ token string }

const defaultToken = "the-token-of-the-signer"

// signed receives the requests of all signers.
var signed http.RoundTripper

func (s *signer) RoundTrip(r *http.Request) (*http.Response, error) {
	token := defaultToken
	if s != nil {
		token = s.token
	}

	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+token)
	return signed.RoundTrip(r)
}

// A program's own type is in use even if the pointer is nil.
func TestTransportWithNilReceiver(t *testing.T) {
	run(t, func(p *program) {
		signed = server{httpapi.New(p.Node("bravo"), httpapi.Options{Token: defaultToken})}
		var transport *signer
		c, err := client.New("127.0.0.1:0", "", client.WithTransport(transport))
		p.must(err)

		p.burst(1, time.Second, func(ctx context.Context, _ int) error {
			_, err := c.Set(ctx, "config", []byte("1"), client.WriteOptions{})
			return err
		})
	})
}

// A program passes options that it has left empty, and repeats the condition of an event.
func TestOptionalOptions(t *testing.T) {
	run(t, func(p *program) {
		type setting struct{ kv.SetOption }
		keys := p.Node("bravo").KV()

		for _, option := range []kv.SetOption{nil, (*kv.Lifetime)(nil), setting{}, &setting{}, setting{kv.IfExists()}} {
			p.burst(1, time.Second, func(ctx context.Context, _ int) error {
				_, err := keys.Set(ctx, "config", nil, option)
				return err
			})
		}

		event := keys.Event("reload")
		fired, err := event.Fire(p.t.Context())
		p.must(err)
		_, err = event.Fire(p.t.Context(), kv.IfRevision(fired), kv.IfRevision(fired).Of(event.Name()))
		p.check(err)
	})
}
