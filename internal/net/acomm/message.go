package acomm

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
)

// Request asks for a task. URLs are encoded as objects with the fields of url.URL.
type Request struct {
	ID           string          `json:"id"`
	Task         string          `json:"task"`
	ResponseHook *url.URL        `json:"responsehook"`
	Args         json.RawMessage `json:"args"`
}

// Response acknowledges a message, or has the result of a task. An empty Error means success.
type Response struct {
	Error     string          `json:"error"`
	ID        string          `json:"id"`
	Result    json.RawMessage `json:"result"`
	StreamURL *url.URL        `json:"stream_url"`
}

// DecodeRequest decodes and checks a request. If that fails, the result has the fields that could be decoded.
func DecodeRequest(data []byte) (Request, error) {
	var r Request
	err := json.Unmarshal(data, &r)
	return r, cmp.Or(r.Validate(), err)
}

// Validate returns an error, always in the same words, if a required field is missing.
func (r Request) Validate() error {
	switch {
	case r.ID == "":
		return errors.New("missing id")
	case r.Task == "":
		return errors.New("missing task")
	case r.ResponseHook == nil:
		return errors.New("missing response hook")
	}
	return nil
}

// NewID returns a random ID for a request, a version 4 UUID.
func NewID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
