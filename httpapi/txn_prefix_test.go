package httpapi

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kv"
)

// Fences are conditions, too, and a fenced "else" is a second transaction. Neither shows in the
// failed condition.
func TestTxnOnPrefix(t *testing.T) {
	f := newFake(t)
	_, c := serve(t, New(f, Options{}), "")
	ctx := t.Context()
	raise := &statepb.RaiseFeature{Level: state.PrefixFeature}
	f.replica.Cluster().Propose(&statepb.Command{Op: &statepb.Command_RaiseFeature{RaiseFeature: raise}})
	fenced := c.IfHeld(must(f.replica.Lock("job").Acquire(ctx))(t))

	page := must(c.List(ctx, "jobs/", "", 0))(t)
	conditions := []TxnCondition{{Key: "absent", Exists: new(false)}, client.IfUnchanged("jobs/", page.Revision)}
	first := must(c.Commit(ctx, Txn{If: conditions, Then: put("jobs/a", "")}))(t)
	if !first.Succeeded || first.Failed != nil {
		t.Fatalf("the first: %+v", first)
	}

	late := Txn{If: conditions, Then: put("jobs/b", "")}
	writes := Txn{If: conditions, Then: late.Then, Else: put("jobs/", "else")}
	for i, result := range []TxnResult{
		must(c.Commit(ctx, late))(t),
		must(fenced.Commit(ctx, late))(t),
		must(fenced.Commit(ctx, writes))(t),
	} {
		if got := result.Failed; result.Succeeded || got == nil || got.Index != 1 || got.Actual != first.Revision || !strings.Contains(got.Text, `"jobs/"`) {
			t.Errorf("transaction %d: %+v, %+v", i, result, got)
		}
	}

	if names := must(c.Names(ctx, "", "", 0))(t); strings.Join(names, " ") != "jobs/ jobs/a" {
		t.Errorf("the keys are %q", names)
	}
}

func TestPrefixesAtOlderAgent(t *testing.T) {
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		err := parse(r, "prefix", "limit", "after", "values", "stale", "timeout").err
		if body, _ := io.ReadAll(r.Body); len(body) > 0 {
			var txn struct{ If []struct{ Key string } }
			err = invalid("malformed transaction: %w", httpwire.DecodeStrict(body, &txn))
		}
		code, body := encodeError(err)
		writeJSON(w, code, body)
	}))
	defer old.Close()

	c := newClient(t, old.URL, "")
	_, listing := c.NamesDelimited(t.Context(), "", "/", "", 0)
	_, committing := c.Commit(t.Context(), Txn{If: []TxnCondition{client.IfUnchanged("", 0)}})
	for _, err := range []error{listing, committing} {
		if !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), "0.5.0") {
			t.Errorf("the error: %v", err)
		}
	}
}
