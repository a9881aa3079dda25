//go:build cgo

package main

/*
#cgo pkg-config: libzmq
#include <stdlib.h>
#include <zmq.h>
#include "libzmq_echo.h"
*/
import "C"

import (
	"context"
	"fmt"
	"net/url"
	"strconv"
	"syscall"
	"time"
	"unsafe"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/transport/zmq"
)

// haveLibzmq reports whether this build can run the systems that need libzmq.
const haveLibzmq = true

var (
	libzmqKinds = kinds{
		"libzmq":                    libzmqServer,
		"libzmq-load":               libzmqLoad(libzmqName, C.ECHO_BARE),
		"libzmq-plain-load":         libzmqLoad("bravo", C.ECHO_PLAIN),
		"libzmq-binary-load":        libzmqLoad("bravo", C.ECHO_BINARY),
		"libzmq-bare-binary-load":   libzmqLoad("bravo", C.ECHO_BARE_BINARY),
		"libzmq-publisher":          libzmqPublisher,
		"libzmq-subscribers":        libzmqSubscribers(C.ZMQ_SUB, C.ECHO_PLAIN),
		"libzmq-binary-subscribers": libzmqSubscribers(C.ZMQ_DEALER, C.ECHO_BINARY),
	}
	newZMQEngine = zmq.New
)

const libzmqName = "libzmq"

// The loops of both sides are written in C (libzmq_echo.c) and run on a thread of their own. Go
// starts them and sets their phase.

func libzmqError(what string, code C.int) error {
	if code == 0 {
		return nil
	}
	return fmt.Errorf("libzmq: %s: %s (%w)", what, C.GoString(C.zmq_strerror(code)), syscall.Errno(code))
}

// libzmqSecrets returns keys that are never freed.
func libzmqSecrets(s harness.Spec, server bool) (c C.struct_echo_secrets, err error) {
	creds, err := secretsOf(s)
	if err != nil || creds.tls == nil {
		return c, err
	}
	own := creds.key.CurveServer()
	c.server = C.CString(own.Public)
	if !server {
		own = creds.key.CurveClient(clientName)
	}
	c.public_key, c.secret_key = C.CString(own.Public), C.CString(own.Secret)
	return c, nil
}

// libzmqBind returns a socket that is never closed, and its address.
func libzmqBind(s harness.Spec, socketType C.int) (socket unsafe.Pointer, at address, err error) {
	creds, err := libzmqSecrets(s, true)
	if err != nil {
		return nil, at, err
	}
	var endpoint [256]C.char
	if err := libzmqError("bind", C.echo_bind(&socket, socketType, &creds, &endpoint[0], C.size_t(len(endpoint)))); err != nil {
		return nil, at, err
	}
	where, err := url.Parse(C.GoString(&endpoint[0]))
	if err != nil {
		return nil, at, err
	}
	port, err := strconv.Atoi(where.Port())
	return socket, address{libzmqName, port}, err
}

// libzmqConnect returns a socket that is never closed.
func libzmqConnect(s harness.Spec, socketType C.int, port int) (socket unsafe.Pointer, err error) {
	creds, err := libzmqSecrets(s, false)
	if err != nil {
		return nil, err
	}
	endpoint := C.CString(fmt.Sprint("tcp://127.0.0.1:", port))
	defer C.free(unsafe.Pointer(endpoint))
	err = libzmqError("connect", C.echo_connect(&socket, socketType, &creds, endpoint))
	return socket, err
}

// libzmqServer starts a ROUTER that runs until the process ends.
func libzmqServer(_ context.Context, s harness.Spec) (process, func(), error) {
	router, at, err := libzmqBind(s, C.ZMQ_ROUTER)
	if err != nil {
		return nil, nil, err
	}
	go func() { fmt.Println(libzmqError("echo", C.echo_serve(router))) }()
	return service{address: at}, func() {}, nil
}

// libzmqPublisher starts a PUB socket.
func libzmqPublisher(ctx context.Context, s harness.Spec) (process, func(), error) {
	pub, at, err := libzmqBind(s, C.ZMQ_PUB)
	if err != nil {
		return nil, nil, err
	}
	p := newSocketPublisher(ctx, at, func(body []byte) error {
		return libzmqError("publish", C.echo_publish(pub, unsafe.Pointer(unsafe.SliceData(body)), C.size_t(len(body))))
	})
	return p, p.stopProbing, nil
}

// socketSubscribers is a process whose sockets subscribe to the topic.
type socketSubscribers struct {
	harness.NoProber
	*acks
	spec             harness.Spec
	socketType, form C.int
}

func libzmqSubscribers(socketType, form C.int) func(context.Context, harness.Spec) (process, func(), error) {
	return func(_ context.Context, s harness.Spec) (process, func(), error) {
		a, err := newAcks()
		if err != nil {
			return nil, nil, err
		}
		return &socketSubscribers{acks: a, spec: s, socketType: socketType, form: form}, a.close, nil
	}
}

// connect returns when each socket has received an empty message; see socketPublisher.
func (a *socketSubscribers) connect(_ context.Context, publishers []address) error {
	for i := range subscribers {
		socket, err := libzmqConnect(a.spec, a.socketType, publishers[0].Port)
		if err == nil {
			err = libzmqError("subscribe", C.echo_subscribe(socket, a.form))
		}
		if err == nil {
			err = libzmqError("receive", C.echo_receive(socket, 1, 0))
		}
		if err != nil {
			return err
		}

		go func() { // ends with the process
			for C.echo_receive(socket, publishBatch, C.size_t(sizes[socketPublications])) == 0 {
				a.send(byte(i))
			}
			a.send(ackLost)
		}()
	}
	return nil
}

// libzmqRequester is a DEALER.
type libzmqRequester struct {
	harness.NoProber
	dealer unsafe.Pointer
	form   C.int
}

func libzmqLoad(serverName string, form C.int) func(context.Context, harness.Spec) (process, func(), error) {
	return func(_ context.Context, s harness.Spec) (process, func(), error) {
		server, err := findMember(s, serverName)
		if err != nil {
			return nil, nil, err
		}
		dealer, err := libzmqConnect(s, C.ZMQ_DEALER, server.Client)
		return &libzmqRequester{dealer: dealer, form: form}, func() {}, err
	}
}

// Probe sends a request.
func (a *libzmqRequester) Probe(context.Context, int) error {
	run := a.newRun(1, 16)
	defer C.free(unsafe.Pointer(run))
	run.phase = C.int32_t(harness.Finished)
	return libzmqError("request", C.echo_request(a.dealer, run))
}

func (a *libzmqRequester) newRun(callers, size int) *C.struct_echo_run {
	run := (*C.struct_echo_run)(C.calloc(1, C.sizeof_struct_echo_run))
	run.callers, run.form, run.size = C.int(callers), a.form, C.size_t(size)
	return run
}

func (a *libzmqRequester) loop(_ context.Context, l *loadJob) (*harness.Sample, error) {
	run := a.newRun(l.Callers, l.Size)
	defer C.free(unsafe.Pointer(run))
	ended := make(chan error)
	go func() { ended <- libzmqError("requests", C.echo_request(a.dealer, run)) }()
	s, err := l.Loop.Measure((*int32)(&run.phase))
	if failed := <-ended; failed != nil {
		return nil, failed
	}
	if err != nil {
		return nil, err
	}
	for i, n := range run.counts[:] {
		if n > 0 {
			s.Latency.Add((time.Duration(i)*2+1)*C.ECHO_BUCKET/2, uint64(n))
		}
	}
	return s, nil
}
