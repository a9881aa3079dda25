package httpapi

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/kith-go/kith/internal/api/httpwire"
)

// TestDocumentReasons: the OpenAPI document lists the reasons of errors with their status. The other tests of the document are in the
// module tests/web.
func TestDocumentReasons(t *testing.T) {
	for _, known := range httpwire.ReplyErrors {
		row := fmt.Sprintf(`(?m)^ *\| %d \| (.*, )?%s[,| ]`, known.Code, regexp.QuoteMeta(known.Reason))
		if !regexp.MustCompile(row).Match(openAPI) {
			t.Errorf("openapi.yaml lacks the reason %q of errors with status %d", known.Reason, known.Code)
		}
	}
}
