package peers

import (
	"fmt"

	"github.com/kith-go/kith/internal/base/phrase"
)

// whyEmpty describes a list without peers. An object without the key "replicas" is usually something
// else, such as a server's error message or an envelope around the list, so the text names its keys.
func (p *Peers) whyEmpty() (problem, hint string) {
	if p.origin == nil || p.origin.has("replicas") {
		return "the list is empty", "give at least one peer"
	}

	var keys []string
	if p.origin.has("info") {
		keys = append(keys, `"info"`)
	}
	for _, m := range p.extra {
		keys = append(keys, fmt.Sprintf("%.24q", m.key))
	}

	problem = "the key is missing"
	if len(keys) > 0 {
		problem += ", and the object has only " + phrase.Some(keys)
	}
	return problem, "an example is " + exampleFile
}
