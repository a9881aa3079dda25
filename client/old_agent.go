package client

import (
	"errors"
	"maps"
	"net/http"
	"strings"

	"github.com/kith-go/kith/internal/api/httpwire"
)

// oldAgentHint returns the remedy if the message is that of an agent that does not know a parameter
// or field of this release. Such agents send no reason that is specific to this case.
func oldAgentHint(message string) string {
	lacks := func(what string) bool { return strings.Contains(message, what) }
	switch {
	case lacks(`no parameter "` + httpwire.FenceParameter + `"`), lacks(`unknown field "held"`):
		return "fences need an agent of kith 0.5.0 or later"
	case lacks(`no parameter "delimiter"`):
		return "delimiters need an agent of kith 0.5.0 or later"
	case lacks(`unknown field "prefix"`):
		return "conditions on prefixes need an agent of kith 0.5.0 or later, and feature level 3"
	case lacks(`no parameter "add"`), lacks(`no parameter "at-most"`), lacks(`no parameter "at-least"`), lacks(`unknown field "add"`):
		return "counters need kith 0.10.0 or later on the agent and all other nodes"
	}
	return ""
}

// optionalRefused reports whether err is the reply of an agent that does not know r.optional.
func (r *request) optionalRefused(err error) bool {
	e, ok := errors.AsType[*ReplyError](err)
	return ok && r.optional != "" && e.Code == http.StatusBadRequest &&
		strings.Contains(e.Message, `no parameter "`+r.optional+`"`)
}

// withoutOptional returns a copy of r without the parameter r.optional.
func (r request) withoutOptional() request {
	r.query = maps.Clone(r.query)
	r.query.Del(r.optional)
	return r
}
