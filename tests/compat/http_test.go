package compat

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/kith-go/kith/internal/testutil/long"
)

// TestHTTPAPI compares the routes that an agent serves, and the parameters, headers and JSON fields
// in its OpenAPI document, with those of each release. The tests in tests/web check that the
// replies match the document.
func TestHTTPAPI(t *testing.T) {
	s := newShell(t)
	s.startSingleNode()
	lines := slices.Concat(routes(t, s.get("/")), operations(t, s.get("/openapi.yaml")))

	checkBaselines(t, "http.txt", joinLines(lines), missingLines)
}

// get returns the body of alpha's reply.
func (s *shell) get(path string) string {
	s.t.Helper()
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", strings.TrimPrefix(s.api("alpha"), "unix:"))
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}, Timeout: patience}

	reply, err := client.Get("http://localhost" + path)
	if err != nil {
		s.t.Fatal(err)
	}
	defer reply.Body.Close()

	body, err := io.ReadAll(reply.Body)
	if err != nil || reply.StatusCode != http.StatusOK {
		s.t.Fatalf("GET %s: %s, %v", path, reply.Status, err)
	}
	return string(body)
}

// routes returns a line for each method and path in the index of the API.
func routes(t *testing.T, index string) []string {
	type route struct {
		Path    string
		Methods []string
	}

	var lines []string
	for _, r := range decode[struct{ Routes []route }](t, index).Routes {
		for _, method := range r.Methods {
			lines = append(lines, method+" "+r.Path)
		}
	}
	return lines
}

// object is a mapping in an OpenAPI document.
type object = map[string]any

// openAPI collects lines that describe a document.
type openAPI struct {
	document object
	lines    []string
}

// operations returns a line for each parameter, successful response, header and JSON field of each
// operation, as in "GET /status 200 application/json .consensus.leader string". The errors of all
// operations share their lines.
func operations(t *testing.T, text string) []string {
	t.Helper()
	api := new(openAPI)
	if err := yaml.Unmarshal([]byte(text), &api.document); err != nil {
		t.Fatal(err)
	}

	for path, item := range api.resolve(api.document["paths"]) {
		shared, _ := api.resolve(item)["parameters"].([]any)
		for method, operation := range api.resolve(item) {
			if operation := api.resolve(operation); operation["responses"] != nil {
				api.addOperation(strings.ToUpper(method)+" "+path, operation, shared)
			}
		}
	}
	return api.lines
}

// resolve returns the mapping that node is or refers to, or nil.
func (api *openAPI) resolve(node any) object {
	o, _ := node.(object)
	ref, ok := o["$ref"].(string)
	if !ok {
		return o
	}

	o = api.document
	for name := range strings.SplitSeq(strings.TrimPrefix(ref, "#/"), "/") {
		o = api.resolve(o[name])
	}
	return o
}

func (api *openAPI) addOperation(route string, operation object, shared []any) {
	own, _ := operation["parameters"].([]any)
	for _, parameter := range slices.Concat(shared, own) {
		if p := api.resolve(parameter); p["in"] != "path" {
			api.lines = append(api.lines, fmt.Sprint(route, " ", p["in"], " ", p["name"]))
		}
	}
	api.addMessage(route+" request", api.resolve(operation["requestBody"]))

	for status, response := range api.resolve(operation["responses"]) {
		prefix := route + " " + status
		if status >= "400" { // or "default"
			prefix = "error"
		}
		api.lines = append(api.lines, prefix)
		api.addMessage(prefix, api.resolve(response))
	}
}

// addMessage describes the headers and the body of a request or a response.
func (api *openAPI) addMessage(prefix string, message object) {
	for name := range api.resolve(message["headers"]) {
		api.lines = append(api.lines, prefix+" header "+name)
	}
	for mediaType, content := range api.resolve(message["content"]) {
		api.addSchema(prefix+" "+mediaType+" ", api.resolve(content)["schema"], nil)
	}
}

// addSchema describes a value and all values in it. within lists the references that led here, so
// that a recursive schema ends.
func (api *openAPI) addSchema(path string, node any, within []string) {
	raw, _ := node.(object)
	if ref, ok := raw["$ref"].(string); ok {
		if slices.Contains(within, ref) {
			return
		}
		within = append(slices.Clip(within), ref)
	}

	schema := api.resolve(node)
	if schema == nil {
		return
	}
	if kind, ok := schema["type"].(string); ok {
		api.lines = append(api.lines, strings.TrimSpace(path)+" "+kind)
	}

	for name, property := range api.resolve(schema["properties"]) {
		api.addSchema(path+"."+name, property, within)
	}
	api.addSchema(path+"[]", schema["items"], within)
	api.addSchema(path+".*", schema["additionalProperties"], within)
	for _, combination := range []string{"allOf", "anyOf", "oneOf"} {
		parts, _ := schema[combination].([]any)
		for _, part := range parts {
			api.addSchema(path, part, within)
		}
	}
}

func TestHTTPAPIFindsBreaks(t *testing.T) {
	long.Test(t)
	s := newShell(t)
	s.startSingleNode()
	index, document := s.get("/"), s.get("/openapi.yaml")

	testEdits(t, index, []edit{
		{"remove a route", `"/txn"`, `"/transaction"`, "POST /txn"},
		{"remove a method", `"PATCH"`, `"OPTIONS"`, "PATCH /locks/{key}"},
	}, func(t *testing.T, edited string) []string {
		return missingLines(t, joinLines(routes(t, index)), joinLines(routes(t, edited)))
	})

	testEdits(t, document, []edit{
		{"remove an operation", "\n  /limits:", "\n  /quota:", "PUT /limits 200"},
		{"remove a parameter", "name: prefix,", "name: start,", "GET /watches query prefix"},
		{"remove a header", "X-Revision:", "X-Version:", "header X-Revision"},
		{"remove a nested field", " snapshot_index:", " snapshot:", ".consensus.snapshot_index integer"},
		{"change the type of fields", "type: boolean", "type: string", ".read_only boolean"},
		{"add an operation", "\npaths:\n", "\npaths:\n  /new: {get: {responses: {'200': {}}}}\n", ""},
	}, func(t *testing.T, edited string) []string {
		return missingLines(t, joinLines(operations(t, document)), joinLines(operations(t, edited)))
	})
}
