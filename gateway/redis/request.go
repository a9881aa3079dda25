package redis

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// request is what a client stores in Redis.
type request struct {
	Func   string          `json:"func"`
	Args   json.RawMessage `json:"args"`
	User   label           `json:"user"`
	Source label           `json:"source"`
	Reply  string          `json:"reply"` // "list" for a reply in a list
	Delay  label           `json:"delay"` // takeScript has waited already

	unreadable bool // the request is malformed, so the reply's destination is unknown
}

// decodeRequest decodes and checks a request. After an error, the result has the fields that could
// be decoded.
func decodeRequest(body string) (request, error) {
	var r request
	if err := json.Unmarshal([]byte(body), &r); err != nil {
		r.unreadable = true
		return r, fmt.Errorf("the request is not a JSON object with the fields of the protocol: %w", err)
	}

	switch {
	case r.destination() == toBoth:
		return r, errors.New(`reply must be "list" or absent`)
	case r.Func == "":
		return r, errors.New("the request names no func")
	case !validDelay(string(r.Delay)):
		return r, errors.New("delay must be a number of milliseconds")
	}
	return r, nil
}

// destination returns where the reply goes.
func (r request) destination() string {
	switch {
	case r.unreadable:
		return toBoth
	case strings.EqualFold(r.Reply, toList):
		return toList
	case r.Reply == "", strings.EqualFold(r.Reply, toChannel):
		return toChannel
	}
	return toBoth
}

// validDelay reports whether takeScript has understood a delay. The script treats any other text as
// 0.
func validDelay(text string) bool {
	var milliseconds float64
	return text == "" || text == "false" || json.Unmarshal([]byte(text), &milliseconds) == nil
}

// label is a string in JSON, or the text of any other value.
type label string

// UnmarshalJSON implements [json.Unmarshaler].
func (l *label) UnmarshalJSON(value []byte) error {
	if json.Unmarshal(value, (*string)(l)) != nil {
		*l = label(value)
	}
	return nil
}
