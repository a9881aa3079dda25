package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/transport"
)

// The errors of Cerbas, which its clients compare.
var (
	errMissing   = errors.New("invalid arguments")
	errWrongType = errors.New("bad arguments")
)

// register offers the functions of Cerbas. The function halt calls stop.
func register(node *kith.Node, stop func()) error {
	return errors.Join(
		node.Handle("hello", function(hello), transport.CacheFor(20*time.Second)),
		node.Handle("asyncfunc", function(asyncFunc)),
		node.Handle("withargs", function(returnArgument("foo"))),
		node.Handle("echo", function(returnArgument("message"))),
		node.Handle("witherror", function(withError)),
		node.Handle("sum", function(sum)),
		node.Handle("proxiedhostport", function(proxiedHostPort)),
		node.Handle("slow", function(slow)),
		node.Handle("halt", function(halt(stop))),
	)
}

// arguments holds the arguments of a request, by name.
type arguments map[string]json.RawMessage

// argument decodes a required argument.
func argument[T any](args arguments, name string) (value T, err error) {
	text := args[name]
	if text == nil || string(text) == "null" {
		return value, errMissing
	}
	if json.Unmarshal(text, &value) != nil {
		return value, errWrongType
	}
	return value, nil
}

// function returns a handler that decodes the arguments of fn and encodes its result.
func function[Result any](fn func(context.Context, arguments) (Result, error)) transport.Handler {
	return func(ctx context.Context, m transport.Message) (transport.Message, error) {
		var args arguments
		if len(m.Body) > 0 && json.Unmarshal(m.Body, &args) != nil {
			return transport.Message{}, errMissing
		}

		result, err := fn(ctx, args)
		if err != nil {
			return transport.Message{}, err
		}
		body, err := json.Marshal(result)
		return transport.Message{Body: body}, err
	}
}

func hello(context.Context, arguments) (string, error) { return "hello world!", nil }

func asyncFunc(context.Context, arguments) (string, error) {
	log.Print("async display")
	return "", nil
}

func returnArgument(name string) func(context.Context, arguments) (json.RawMessage, error) {
	return func(_ context.Context, args arguments) (json.RawMessage, error) {
		return argument[json.RawMessage](args, name)
	}
}

func withError(context.Context, arguments) (string, error) { return "", errors.New("unexpected error") }

func sum(_ context.Context, args arguments) (float64, error) {
	a, err := argument[float64](args, "a")
	if err != nil {
		return 0, err
	}
	b, err := argument[float64](args, "b")
	return a + b, err
}

// proxiedPorts has the ports of the web servers in Cerbas's configuration.
var proxiedPorts = map[string]int{"express": 3000, "flask": 5000, "pyramid": 6543, "sinatra": 9494, "tornado": 8888}

func proxiedHostPort(_ context.Context, args arguments) (int, error) {
	server, err := argument[string](args, "server")
	if err != nil {
		return 0, err
	}
	port, ok := proxiedPorts[server]
	if !ok {
		return 0, errors.New("bad conversions")
	}
	return port, nil
}

// slow takes longer than the gateway's limit of five seconds, so its clients get the error "timeout".
func slow(ctx context.Context, _ arguments) (map[string]string, error) {
	select {
	case <-time.After(6 * time.Second):
		return map[string]string{"foo": "bar"}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// halt returns a function that replies at once, and calls stop after "delay" milliseconds.
func halt(stop func()) func(context.Context, arguments) (string, error) {
	return func(_ context.Context, args arguments) (string, error) {
		delay, err := argument[uint32](args, "delay")
		if err != nil {
			return "", err
		}

		log.Printf("stopping in %d ms", delay)
		time.AfterFunc(time.Duration(delay)*time.Millisecond, stop)
		return "", nil
	}
}
