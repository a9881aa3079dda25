package acomm

import (
	"encoding/json"
	"errors"
	"net/url"

	"github.com/kith-go/kith/internal/base/redact"
	"github.com/kith-go/kith/internal/net/acomm"
)

// ResponseHandler is called with a request and its response.
type ResponseHandler func(*Request, *Response)

// Request asks for a task.
type Request struct {
	// ID identifies the request and its response.
	ID string `json:"id"`
	// Task is the name of the task.
	Task string `json:"task"`
	// ResponseHook is the URL to which the response is sent.
	ResponseHook *url.URL `json:"responsehook"`
	// Args are the arguments, or nil.
	Args *json.RawMessage `json:"args"`
	// SuccessHandler is called for a response without an error, and ErrorHandler for a response with
	// an error. Both may be nil, and neither is sent.
	SuccessHandler ResponseHandler `json:"-"`
	ErrorHandler   ResponseHandler `json:"-"`
}

// NewRequest returns a request with a new ID. args can be any value that has a JSON encoding. It fails for an empty
// task, an invalid URL, or a value without an encoding.
func NewRequest(task, responseHook string, args interface{}, sh ResponseHandler, eh ResponseHandler) (*Request, error) {
	hook, err := url.ParseRequestURI(responseHook)
	if err != nil { // the error of net/url quotes the URL, which may have a password
		return nil, &url.Error{Op: "parse", URL: redact.URL(responseHook), Err: errors.New("invalid URL of the response hook")}
	}
	if task == "" {
		return nil, errors.New("missing task")
	}

	data, err := encode(args)
	if err != nil {
		return nil, err
	}
	return &Request{ID: acomm.NewID(), Task: task, ResponseHook: hook, Args: data, SuccessHandler: sh, ErrorHandler: eh}, nil
}

// Validate returns an error if the ID, the task or the response hook is missing.
func (req *Request) Validate() error {
	if req == nil {
		return errNoRequest
	}
	return acomm.Request{ID: req.ID, Task: req.Task, ResponseHook: req.ResponseHook}.Validate()
}

// UnmarshalArgs decodes the arguments into dest. Without arguments dest stays as it is.
func (req *Request) UnmarshalArgs(dest interface{}) error { return decode(req.Args, dest) }

// HandleResponse calls the handler for the response, if there is one. It ignores nil.
func (req *Request) HandleResponse(resp *Response) {
	if resp == nil {
		return
	}

	handler := req.SuccessHandler
	if resp.Error != nil {
		handler = req.ErrorHandler
	}
	if handler != nil {
		handler(req, resp)
	}
}

// Respond sends a response to the response hook, as Send does.
func (req *Request) Respond(resp *Response) error {
	switch {
	case req == nil:
		return errNoRequest
	case resp == nil:
		return errors.New("missing response")
	}
	return Send(req.ResponseHook, resp)
}

// Response is the result of a task, or its error.
type Response struct {
	// ID is the request's ID.
	ID string `json:"id"`
	// Result is nil if there is an error or no result.
	Result *json.RawMessage `json:"result"`
	// StreamURL is where more data can be read, once. It may be nil. See Stream.
	StreamURL *url.URL `json:"stream_url"`
	// Error is nil if the task succeeded. Only the text of an error is sent.
	Error error `json:"error"`
}

// NewResponse returns the response to a request. It fails without a request, if there are both a result
// and an error, or if the result has no JSON encoding.
func NewResponse(req *Request, result interface{}, streamURL *url.URL, respErr error) (*Response, error) {
	if req == nil {
		return nil, errors.New("cannot create response without request")
	}
	if result != nil && respErr != nil {
		return nil, errors.New("cannot set both result and err")
	}
	data, err := encode(result)
	if err != nil {
		return nil, err
	}
	return &Response{ID: req.ID, Result: data, StreamURL: streamURL, Error: respErr}, nil
}

// UnmarshalResult decodes the result into dest. Without a result dest stays as it is.
func (r *Response) UnmarshalResult(dest interface{}) error { return decode(r.Result, dest) }

// MarshalJSON implements json.Marshaler.
func (r *Response) MarshalJSON() ([]byte, error) { return json.Marshal(r.message()) }

// UnmarshalJSON implements json.Unmarshaler.
func (r *Response) UnmarshalJSON(data []byte) error {
	var m acomm.Response
	if err := json.Unmarshal(data, &m); err != nil {
		return err
	}
	*r = *fromMessage(m)
	return nil
}

// message returns r in the form in which it is sent.
func (r *Response) message() acomm.Response {
	m := acomm.Response{ID: r.ID, StreamURL: r.StreamURL}
	if r.Result != nil {
		m.Result = *r.Result
	}
	if r.Error != nil {
		m.Error = r.Error.Error()
	}
	return m
}

func fromMessage(m acomm.Response) *Response {
	r := &Response{ID: m.ID, StreamURL: m.StreamURL}
	if len(m.Result) > 0 && string(m.Result) != "null" {
		r.Result = &m.Result
	}
	if m.Error != "" {
		r.Error = errors.New(m.Error)
	}
	return r
}

// encode returns the JSON encoding of v, or nil for nil.
func encode(v interface{}) (*json.RawMessage, error) {
	if v == nil {
		return nil, nil
	}
	data, err := json.Marshal(v)
	return (*json.RawMessage)(&data), err
}

func decode(data *json.RawMessage, dest interface{}) error {
	if data == nil {
		return nil
	}
	return json.Unmarshal(*data, dest)
}
