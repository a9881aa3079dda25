package peers

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestAnswerWithoutReplicas(t *testing.T) {
	for answer, want := range map[string]string{
		`{}`: `replicas: the key is missing: an example is {"replicas": [`,
		`{"message": "Not found", "status": 404}`:  `replicas: the key is missing, and the object has only "message" and "status": `,
		`{"info": {}, "data": {"replicas": [{}]}}`: `replicas: the key is missing, and the object has only "info" and "data": `,
		`{"replicas": []}`:                         "replicas: the list is empty",
		`{"Replicas": null}`:                       "replicas: the list is empty",
	} {
		server := serve(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, answer) })
		s, err := NewSyncer(SyncerConfig{URL: server.URL})
		must(t, err)
		if got := errorText(s.Once(t.Context())); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", answer, got, want)
		}
	}
}
