package compat

import (
	"go/token"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"

	"github.com/kith-go/kith/internal/testutil/long"
)

// TestGoAPI compares the exported names of the public modules with those of each release.
func TestGoAPI(t *testing.T) {
	long.Test(t)
	all := sourcePackages(t)
	if !hasLibzmq() {
		t.Log("libzmq is missing: leaving out transport/zmq")
	}

	checkBaselines(t, "api.txt", declarations(t, all), func(t *testing.T, old, current string) []string {
		return apiBreaks(t, old, current, all)
	})
}

// TestGoAPIOfListedRelease checks that docs/reference/older-upgrades.md lists exactly the names that are broken.
func TestGoAPIOfListedRelease(t *testing.T) {
	old, all := listedBaseline(t, "api.txt"), sourcePackages(t)
	page := readFile(t, upgradingPage)

	// Programs rename this type. Then its fields, and all that returns it, must be compatible.
	old = regexp.MustCompile(`\bGroup_Member\b`).ReplaceAllString(old, "Group_MemberInfo")
	broken := map[string][]string{"Go API": {"group.Member"}} // by heading

	for _, change := range apiBreaks(t, old, declarations(t, all), all) {
		name, public := changedName(change)
		if !public {
			continue
		}

		heading := "Go API"
		if strings.HasPrefix(name, "httpapi.") {
			heading = "Go API of httpapi"
		}
		broken[heading] = append(broken[heading], coveringName(name, listedNames(page, heading)))
	}

	if !hasLibzmq() {
		broken["Go API"] = append(broken["Go API"], "zmq.New")
	}
	checkListed(t, "Go API", broken["Go API"])
	checkListed(t, "Go API of httpapi", broken["Go API of httpapi"])
}

// changed matches the start of a message of apidiff, such as "(*Kithtest_memnet_Network).AddName:".
var changed = regexp.MustCompile(`^[(*]*(?:[[:alnum:]]+_)*?([[:alnum:]]+)_([A-Z]\w*)(?:\[.*?\])?\)?(\.\w+)?[:,]`)

// changedName returns the name that a message of apidiff is about, as programs write it. public is
// false for types that programs can neither name nor look into, such as the parameter of an option.
func changedName(message string) (name string, public bool) {
	match := changed.FindStringSubmatch(message)
	if match == nil {
		subject, _, _ := strings.Cut(message, ":")
		return subject, strings.Contains(subject, ".") || token.IsExported(subject)
	}
	return strings.ToLower(match[1]) + "." + match[2] + match[3], true
}

// coveringName returns the type of a field or method, if only that is listed, and otherwise name.
func coveringName(name string, listed []string) string {
	typeName := name[:max(0, strings.LastIndex(name, "."))]
	if !slices.Contains(listed, name) && slices.Contains(listed, typeName) {
		return typeName
	}
	return name
}

func TestChangedName(t *testing.T) {
	for message, want := range map[string]string{
		"Kv_Put: removed":      "kv.Put",
		"Kv_Item.Key: removed": "kv.Item.Key",
		"(*Kithtest_memnet_Network).AddName: changed from": "memnet.Network.AddName",
		"(*Kv_View[T]).Get: removed":                       "kv.View.Get",
		"internal_consensus_Status.Term: removed":          "consensus.Status.Term",
		"group_joining: changed from":                      "",
	} {
		if got, public := changedName(message); public != (want != "") || public && got != want {
			t.Errorf("%s: got %q, %v", message, got, public)
		}
	}
}

// nowPublic matches the message about an opaque type that has moved to a public package.
var nowPublic = regexp.MustCompile(`^internal_\w+: changed from interface\{\} to `)

// apiBreaks returns the changes between two results of declarations that apidiff calls
// incompatible.
func apiBreaks(t *testing.T, old, current string, known []*packages.Package) []string {
	t.Helper()
	before, _ := compile(t, "api", old, known, nil)
	after, _ := compile(t, "api", current, known, nil)

	var breaks []string
	for _, change := range apidiff.Changes(before, after).Changes {
		notCompiled := strings.HasPrefix(change.Message, "Transport_zmq_") && !hasLibzmq()
		if !change.Compatible && !notCompiled && !nowPublic.MatchString(change.Message) && !unreachable.MatchString(change.Message) {
			breaks = append(breaks, change.Message)
		}
	}
	return breaks
}

// unreachable matches changes of internal types of which programs get no values. Only the parameter
// of kv.NewStore leads to them, and no exported name has or returns its type.
var unreachable = regexp.MustCompile(`internal_\w*statepb_\w+\)\.UnmarshalVTUnsafe: removed|^internal_raft_state_Answer[.:]`)

const sampleAPI = `
-- internal/raft --
package raft
type Status struct { Leader string; Members []Member }
type Member struct { Name string; Voter bool }
func (Member) String() string { return "" }
type Unexposed struct { Index int }
-- node --
package node
import "github.com/kith-go/kith/internal/raft"
var _ raft.Unexposed
type Status = raft.Status
type Node struct { base; id int }
type base struct { Cluster string }
func (*Node) Close() error { return nil }
func Start(name string) *Node { return nil }
const Limit = 10
type Option interface { apply() }
type TTL int
func (TTL) apply() {}
type Box[T any] struct { Value T }
-- server --
package server
type Closer interface { Close() error }
`

func TestGoAPIFindsBreaks(t *testing.T) {
	old := declarations(t, samplePackages(t, sampleAPI))

	testEdits(t, sampleAPI, []edit{
		{"remove a function", "func Start", "func start", "Node_Start: removed"},
		{"add a parameter", "name string", "name string, port int", "Node_Start: changed"},
		{"remove a method", "(*Node) Close", "(*Node) Stop", "Close: removed"},
		{"remove a package", "-- server --", "-- internal/server --", "Server_Closer: removed"},
		{"remove a field behind an alias", "Leader string;", "", "Leader: removed"},
		{"change a field two types behind an alias", "Voter bool", "Voter int", "Voter: changed"},
		{"remove a method behind an alias", "(Member) String", "(Member) text", "String: removed"},
		{"remove a promoted field", "Cluster string", "", "Cluster: removed"},
		{"remove a field of a generic type", "Value T", "", "Value: removed"},
		{"make a struct incomparable", "id int", "id []int", "old is comparable"},
		{"add a method to an interface", "{ Close() error }", "{ Close() error; Flush() }", "Flush: added"},
		{"stop implementing an interface", "(TTL) apply", "(TTL) use", "no longer implements"},
		{"change a constant", "Limit = 10", "Limit = 5", "value changed"},

		{"add a function", "const Limit", "func Stop() {}\nconst Limit", ""},
		{"add a field behind an alias", "Voter bool", "Voter bool; Level int", ""},
		{"change an internal type", "Index int", "", ""},
		{"move an internal package", "internal/raft", "internal/storage/raft", ""},
		{"replace an alias with a struct", "= raft.Status", "struct { Leader string; Members []raft.Member }", ""},
	}, func(t *testing.T, edited string) []string {
		return apiBreaks(t, old, declarations(t, samplePackages(t, edited)), nil)
	})
}

// TestGoAPICoversAllModules renames declarations in each part of the real API.
func TestGoAPICoversAllModules(t *testing.T) {
	all := sourcePackages(t)
	current := declarations(t, all)

	testEdits(t, current, []edit{
		{"root", "(*Kith_Node) Leave(", "(*Kith_Node) Quit(", "Leave: removed"},
		{"alias of an internal type", "\tSnapshotIndex ", "\tSnapshotAt ", "SnapshotIndex: removed"},
		{"provider", "func Provider_NewServer(", "func Provider_Listen(", "Provider_NewServer: removed"},
		{"openstack", "func Openstack_Login(", "func Openstack_Connect(", "Openstack_Login: removed"},
		{"certmagic", "func Contrib_certmagic_New(", "func Contrib_certmagic_Open(", "Contrib_certmagic_New: removed"},
		{"grpc", "func Contrib_grpc_NewResolver(", "func Contrib_grpc_New(", "Contrib_grpc_NewResolver: removed"},
		{"otel", "func Contrib_otel_Instrument(", "func Contrib_otel_Trace(", "Contrib_otel_Instrument: removed"},
		{"scs", "func Contrib_scs_New(", "func Contrib_scs_Open(", "Contrib_scs_New: removed"},
	}, func(t *testing.T, edited string) []string { return apiBreaks(t, current, edited, all) })
}
