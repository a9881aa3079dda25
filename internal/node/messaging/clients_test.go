package messaging

import (
	"slices"
	"strings"
	"testing"
)

func TestAllowedClients(t *testing.T) {
	for value, want := range map[string][]string{
		"":             {"own"},
		"a":            {"own", "a"},
		" a , b,\r\nc": {"own", "a", "b", "c"},
		`"a,b"`:        {"own", "a", "b"},
	} {
		t.Setenv(clientsVariable, value)
		if got, err := allowedClients([]string{"own"}); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: got %q, %v; want %q", value, got, err, want)
		}
	}

	t.Setenv(clientsVariable, strings.Repeat("n", maxClientName+1))
	if _, err := allowedClients(nil); err == nil || !strings.Contains(err.Error(), clientsVariable) {
		t.Errorf("a name that is too long: %v", err)
	}
}
