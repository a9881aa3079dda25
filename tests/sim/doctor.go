package sim

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtype"
)

// AskAPI returns the reply of a node's HTTP API to GET path. It uses no socket.
func AskAPI(t *testing.T, node *kith.Node, path string) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(t.Context(), "GET", "http://127.0.0.1"+path, nil)
	r.Header.Set("Authorization", "Bearer token")
	w := httptest.NewRecorder()
	httpapi.New(node, httpapi.Options{Token: "token"}).ServeHTTP(w, r)
	return w
}

// Diagnose returns all findings of kith doctor --all on a node, also those that are OK. It blocks
// for seven seconds at most.
func Diagnose(t *testing.T, c *kithtest.Cluster, node *kith.Node) []kithtype.Finding {
	t.Helper()
	w := AskAPI(t, node, "/doctor?all=true")

	var d httpapi.Diagnosis
	if err := json.Unmarshal(w.Body.Bytes(), &d); err != nil || w.Code != http.StatusOK {
		t.Fatalf("doctor on %s: %d %s\n%s", node.Name(), w.Code, w.Body, c.Table())
	}
	return d.Findings
}

// FaultsText returns the findings that make doctor fail, one per line; "" if there are none.
func FaultsText(findings []kithtype.Finding) string {
	var text strings.Builder
	for _, f := range findings {
		if f.Level != kithtype.LevelOK {
			fmt.Fprintf(&text, "%s %s: %s\n", f.Level, f.About, f.Text)
		}
	}
	return text.String()
}

// Blames reports whether a finding that makes doctor fail has the name of a node, and all of words.
func Blames(findings []kithtype.Finding, name string, words ...string) bool {
	named := regexp.MustCompile(`(^|[^\w-])` + regexp.QuoteMeta(name) + `($|[^\w-])`)
	return slices.ContainsFunc(findings, func(f kithtype.Finding) bool {
		lacks := func(word string) bool { return !strings.Contains(f.Text, word) }
		return f.Level != kithtype.LevelOK && named.MatchString(f.Text) && !slices.ContainsFunc(words, lacks)
	})
}

// AwaitProblem waits until the problems in the status of n contain all of words.
func AwaitProblem(t *testing.T, c *kithtest.Cluster, n *kith.Node, words ...string) {
	t.Helper()
	c.Await(fmt.Sprintf("%s to say %q", n.Name(), words), func() bool {
		problems := strings.Join(n.Status().Problems, "\n")
		for _, w := range words {
			if !strings.Contains(problems, w) {
				return false
			}
		}
		return true
	})
}
