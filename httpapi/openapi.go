package httpapi

import (
	_ "embed"
	"net/http"
)

// openAPI describes the API for programs. The module tests/web compares it with what the handler
// does.
//
//go:embed openapi.yaml
var openAPI []byte

// document serves /openapi.yaml.
func (h *Handler) document(w http.ResponseWriter, _ *http.Request) error {
	w.Header().Set("Content-Type", "application/yaml")
	writeBytes(w, openAPI)
	return nil
}
