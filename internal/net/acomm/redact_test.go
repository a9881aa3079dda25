package acomm

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

func TestErrorsShowNoCredentials(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer server.Close()
	to := &url.URL{Scheme: "http", User: url.User("hunter2"), Host: server.Listener.Addr().String(), RawQuery: "token=hunter2"}

	_, streamErr := OpenStream(t.Context(), to)
	for _, err := range []error{Send(t.Context(), to, Response{ID: "1"}), streamErr} {
		if err == nil || strings.Contains(err.Error(), "hunter2") || !strings.Contains(err.Error(), to.Host) {
			t.Errorf("got %v", err)
		}
	}
}
