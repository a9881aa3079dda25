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
	libzmqKinds  = kinds{"libzmq": libzmqServer, "libzmq-load": libzmqLoad}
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
		own = creds.key.CurveClient("bench")
	}
	c.public_key, c.secret_key = C.CString(own.Public), C.CString(own.Secret)
	return c, nil
}

// libzmqServer starts a ROUTER that runs until the process ends.
func libzmqServer(_ context.Context, s harness.Spec) (process, func(), error) {
	creds, err := libzmqSecrets(s, true)
	if err != nil {
		return nil, nil, err
	}
	var (
		router   unsafe.Pointer
		endpoint [256]C.char
	)
	if err := libzmqError("bind", C.echo_bind(&router, &creds, &endpoint[0], C.size_t(len(endpoint)))); err != nil {
		return nil, nil, err
	}
	where, err := url.Parse(C.GoString(&endpoint[0]))
	if err != nil {
		return nil, nil, err
	}
	port, err := strconv.Atoi(where.Port())
	if err != nil {
		return nil, nil, err
	}
	go func() { fmt.Println(libzmqError("echo", C.echo_serve(router))) }()
	return service{address: address{libzmqName, port}}, func() {}, nil
}

// libzmqRequester is a DEALER.
type libzmqRequester struct {
	harness.NoProber
	dealer unsafe.Pointer
}

func libzmqLoad(_ context.Context, s harness.Spec) (process, func(), error) {
	creds, err := libzmqSecrets(s, false)
	if err != nil {
		return nil, nil, err
	}
	server, err := findMember(s, libzmqName)
	if err != nil {
		return nil, nil, err
	}
	endpoint := C.CString("tcp://" + server.ClientAddr())
	defer C.free(unsafe.Pointer(endpoint))
	a := &libzmqRequester{}
	return a, func() {}, libzmqError("connect", C.echo_connect(&a.dealer, &creds, endpoint))
}

// Probe sends a request.
func (a *libzmqRequester) Probe(context.Context, int) error {
	run := newLibzmqRun(1, 16)
	defer C.free(unsafe.Pointer(run))
	run.phase = C.int32_t(harness.Finished)
	return libzmqError("request", C.echo_request(a.dealer, run))
}

func newLibzmqRun(callers, size int) *C.struct_echo_run {
	run := (*C.struct_echo_run)(C.calloc(1, C.sizeof_struct_echo_run))
	run.callers, run.size = C.int(callers), C.size_t(size)
	return run
}

func (a *libzmqRequester) loop(_ context.Context, l *loadJob) (*harness.Sample, error) {
	run := newLibzmqRun(l.Callers, l.Size)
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
