package peers

import (
	"strings"
	"testing"
)

func TestSyncerNamesSourceOfKey(t *testing.T) {
	for _, tt := range []struct {
		status            int
		key, source, want string
	}{
		{401, "", "$KEY", "set $KEY)"},
		{400, "", "$KEY", "set $KEY)"},
		{401, "wrong", "$KEY", "check the URL and $KEY)"},
		{403, "wrong", "$KEY", "check the URL and $KEY)"},
		{404, "right", "$KEY", "404 Not Found"},
		{403, "", "", "403 Forbidden"},
	} {
		server := serve(t, redirectTo(tt.status, ""))
		s, err := NewSyncer(SyncerConfig{URL: server.URL, APIKey: tt.key, APIKeySource: tt.source})
		must(t, err)

		if got := errorText(s.Once(t.Context())); !strings.HasSuffix(got, tt.want) || s.State().LastError != got {
			t.Errorf("%+v: error %q, in the state %q", tt, got, s.State().LastError)
		}
	}
}
