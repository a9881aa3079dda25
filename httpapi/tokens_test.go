package httpapi

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestSetTokens(t *testing.T) {
	h := New(newFake(t), Options{Token: "first"})
	status := func(token string) int {
		r, w := httptest.NewRequest(http.MethodGet, "/status", nil), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+token)
		h.ServeHTTP(w, r)
		return w.Code
	}

	for _, pair := range [][2]string{{"", ""}, {"same", "same"}, {"two words", ""}} {
		if err := h.SetTokens(pair[0], pair[1]); err == nil || status("first") != http.StatusOK {
			t.Errorf("%q was not refused: %v", pair, err)
		}
	}
	if err := h.SetTokens("second", "reader"); err != nil {
		t.Fatal(err)
	}
	if status("first") != http.StatusUnauthorized || status("second") != http.StatusOK || status("reader") != http.StatusOK {
		t.Error("the tokens were not replaced")
	}

	if err := New(newFake(t), Options{}).SetTokens("new", ""); err == nil {
		t.Error("a handler without a token has accepted one")
	}
}
