package kv_test

import (
	"errors"
	"fmt"
	"math/big"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
)

// withCodecs runs a test with JSON, and with encrypted JSON. raw shows the JSON.
func withCodecs[T any](t *testing.T, test func(t *testing.T, view *kv.View[T], raw *kv.View[string])) {
	keyring := must(kv.NewKeyring([]byte(strings.Repeat("secret 1", 4))))
	t.Run("plain", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s, _ := newStore(t)
			test(t, kv.Typed[T](s, "p/", nil), kv.Typed[string](s, "p/", verbatim{}))
		})
	})
	t.Run("encrypted", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s, _ := newStore(t)
			test(t, kv.Typed(s, "p/", kv.Encrypted[T](keyring, nil)), kv.Typed(s, "p/", kv.Encrypted[string](keyring, verbatim{})))
		})
	})
}

// verbatim is a codec of the program's own.
type verbatim struct{}

func (verbatim) Encode(s string) ([]byte, error)    { return []byte(s), nil }
func (verbatim) Decode(data []byte) (string, error) { return string(data), nil }

func wantStored(t *testing.T, raw *kv.View[string], want string) {
	t.Helper()
	if got := must(raw.Get(t.Context(), "k")).Value; got != want {
		t.Errorf("the key has %s, want %s", got, want)
	}
}

func TestValueThatJSONWouldChangeIsRefused(t *testing.T) {
	type order struct{ count int }
	type wallet struct {
		Balance big.Int
		Hash    string
		Last    order
	}

	withCodecs(t, func(t *testing.T, view *kv.View[wallet], raw *kv.View[string]) {
		ctx := t.Context()
		must(view.Set(ctx, "k", wallet{Balance: *big.NewInt(500)}))

		for want, w := range map[string]wallet{
			"value.Hash is not valid UTF-8: use []byte": {Hash: "\xde\x08"},
			"value.Last has only unexported fields":     {Last: order{2}},
		} {
			_, set := view.Set(ctx, "k", w)
			_, _, update := view.Update(ctx, "k", func(wallet) (wallet, error) { return w, nil })
			_, commit := view.Store().Commit(ctx, kv.Txn().Then(view.OpSet("k", w)))
			for _, err := range []error{set, update, commit} {
				if !errors.Is(err, kv.ErrInvalid) || outcome.Of(err) != outcome.NotDone || !strings.Contains(err.Error(), want) {
					t.Errorf("got %v, want %s", err, want)
				}
			}
		}
		wantStored(t, raw, `{"Balance":500,"Hash":"","Last":{}}`)

		// A codec of the program's own is not checked, and what is stored stays readable.
		must(raw.Set(ctx, "k", "{\"Hash\":\"a\",\"Hash\":\"\xff\",\"Last\":{}}"))
		if item, err := view.Get(ctx, "k"); err != nil || item.Value.Hash != "\ufffd" {
			t.Errorf("got %+v, %v", item.Value, err)
		}
	})
}

func TestUpdateKeepsUnknownFields(t *testing.T) {
	type device struct{ Name string }
	type account struct {
		Logins  int
		Devices []device
	}

	withCodecs(t, func(t *testing.T, view *kv.View[account], raw *kv.View[string]) {
		ctx := t.Context()
		must(raw.Set(ctx, "k", `{"Logins":1,"Blocked":true,"Devices":[{"Name":"phone","Stolen":true}]}`))

		if _, _, err := view.Update(ctx, "k", func(a account) (account, error) { a.Logins++; return a, nil }); err != nil {
			t.Fatal(err)
		}
		_, _, err := view.Update(ctx, "k", func(a account) (account, error) { a.Devices[0].Name = "tablet"; return a, nil })
		wantError(t, err, kv.ErrInvalid, outcome.NotDone, "set")
		if text := err.Error(); !strings.Contains(text, "Devices[0].Stolen") || !strings.Contains(text, "keep the field in the type, or use Get and Set with IfRevision") {
			t.Error(err)
		}
		wantStored(t, raw, `{"Logins":2,"Devices":[{"Name":"phone","Stolen":true}],"Blocked":true}`)

		must(view.Set(ctx, "k", account{}))
		wantStored(t, raw, `{"Logins":0,"Devices":null}`)
	})
}

func TestFollowAndUpdateTakeOmittedFieldsFromDefault(t *testing.T) {
	type limits struct {
		Uploads, KeepDays int
		Hosts             map[string]int
	}

	withCodecs(t, func(t *testing.T, view *kv.View[limits], raw *kv.View[string]) {
		ctx := t.Context()
		update := func() {
			_, _, err := view.Update(ctx, "k", func(l limits) (limits, error) {
				l.Uploads++
				clear(l.Hosts)
				return l, nil
			})
			if synctest.Wait(); err != nil {
				t.Fatal(err)
			}
		}
		live := must(view.Follow(ctx, "k", kv.FollowOptions[limits]{Default: limits{10, 30, map[string]int{"a": 1}}}))

		update()
		wantStored(t, raw, `{"Uploads":11,"KeepDays":30,"Hosts":{}}`)

		must(raw.Set(ctx, "k", `{"Uploads": 50, "keep_days": 60}`))
		if synctest.Wait(); fmt.Sprint(live.Get()) != "{50 30 map[a:1]}" || live.Err() != nil {
			t.Errorf("got %v, %v", live.Get(), live.Err())
		}
		update()
		wantStored(t, raw, `{"Uploads":51,"KeepDays":30,"Hosts":{},"keep_days":60}`)

		live.Close()
		must(raw.Set(ctx, "k", `{}`))
		update()
		wantStored(t, raw, `{"Uploads":1,"KeepDays":0,"Hosts":null}`)
	})
}
