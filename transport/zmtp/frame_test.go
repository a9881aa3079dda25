package zmtp

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestHeader(t *testing.T) {
	for _, test := range []struct {
		flags byte
		size  int
		wire  string
	}{
		{0, 0, "\x00\x00"},
		{flagMore, 255, "\x01\xff"},
		{flagCommand, 5, "\x04\x05"},
		{0, 256, "\x02\x00\x00\x00\x00\x00\x00\x01\x00"},
		{flagMore, maxFrame, "\x03\x00\x00\x00\x00\x00\x10\x80\x21"},
	} {
		got := appendHeader(nil, test.flags, test.size)
		if string(got) != test.wire {
			t.Errorf("flags %d, size %d: %q, want %q", test.flags, test.size, got, test.wire)
		}
		r := reader{limit: maxBuffer, src: bytes.NewReader(got)}
		want := header{more: test.flags == flagMore, command: test.flags == flagCommand, size: test.size}
		if h, err := r.header(); h != want || err != nil {
			t.Errorf("%q was read as %+v, %v", got, h, err)
		}
	}
}

func TestInvalidHeaders(t *testing.T) {
	for name, wire := range map[string]string{
		"reserved flags":    "\x08\x00",
		"command with more": "\x05\x00",
		"too large":         "\x02\x00\x00\x00\x00\x00\x20\x00\x00",
		"negative":          "\x02\xff\xff\xff\xff\xff\xff\xff\xff",
	} {
		r := reader{limit: maxBuffer, src: strings.NewReader(wire)}
		if h, err := r.header(); !errors.Is(err, errProtocol) {
			t.Errorf("%s: read as %+v, %v", name, h, err)
		}
	}
	for _, wire := range []string{"\x00", "\x02\x00\x00\x00\x00\x00\x00\x00"} {
		r := reader{limit: maxBuffer, src: strings.NewReader(wire)}
		if _, err := r.header(); err != io.ErrUnexpectedEOF {
			t.Errorf("truncated header %q: %v", wire, err)
		}
	}
}

// splitReader returns the data in two pieces.
func splitReader(data []byte, at int) io.Reader {
	return io.MultiReader(bytes.NewReader(data[:at]), bytes.NewReader(data[at:]))
}

// TestFragmentation reads frames from a stream that is split at every byte, in each way to read them.
func TestFragmentation(t *testing.T) {
	var stream []byte
	sizes := []int{0, 1, 255, 256, 3 * minBuffer, 2, maxBuffer + 1, 7}
	for i, size := range sizes {
		stream = appendHeader(stream, 0, size)
		stream = append(stream, bytes.Repeat([]byte{byte('a' + i)}, size)...)
	}
	check := func(src io.Reader, what any) {
		t.Helper()
		r := reader{limit: maxBuffer, src: src}
		for i, size := range sizes {
			h, err := r.header()
			if err != nil || h.size != size {
				t.Fatalf("split at %v: header %d is %+v, %v", what, i, h, err)
			}
			body := make([]byte, size)
			if i%2 == 0 {
				body, err = r.take(size)
			} else {
				err = r.read(body)
			}
			if err != nil || len(body) != size || bytes.Count(body, []byte{byte('a' + i)}) != size {
				t.Fatalf("split at %v: frame %d has %d bytes, %v", what, i, len(body), err)
			}
		}
		if _, err := r.header(); err != io.EOF {
			t.Fatalf("split at %v: after the last frame: %v", what, err)
		}
	}
	for at := range stream {
		if at < 5*minBuffer || at > len(stream)-20 {
			check(splitReader(stream, at), at)
		}
	}
	check(iotest.OneByteReader(bytes.NewReader(stream)), "every byte")
}

// FuzzFrames reads frames from arbitrary bytes.
func FuzzFrames(f *testing.F) {
	f.Add([]byte("\x01\x04head\x00\x04body\x04\x05\x04PING"), uint(3))
	f.Add([]byte("\x02\x00\x00\x00\x00\x00\x00\x01\x00abc"), uint(9))
	f.Add(appendCommand(nil, "READY", appendMetadata(nil, typeDealer)), uint(0))
	f.Fuzz(func(t *testing.T, stream []byte, at uint) {
		r := reader{limit: maxBuffer, src: splitReader(stream, int(at%uint(len(stream)+1)))}
		for read := 0; ; {
			h, err := r.header()
			if err != nil {
				return
			}
			frame, err := r.take(h.size)
			if len(r.buf) > maxBuffer {
				t.Fatalf("the buffer has %d bytes", len(r.buf))
			}
			if err != nil {
				return
			}
			if read += len(frame); read > len(stream) {
				t.Fatalf("read %d bytes from %d", read, len(stream))
			}
			if name, data, err := cutCommand(frame); err == nil && 1+len(name)+len(data) != len(frame) {
				t.Fatalf("command %q was cut into %q and %q", frame, name, data)
			}
			_ = checkMetadata(frame, typeRouter)
			_ = errorOf(frame)
		}
	})
}

func TestGreeting(t *testing.T) {
	for _, mechanism := range []string{mechanismNull, mechanismCurve} {
		if err := checkGreeting(appendGreeting(nil, mechanism, true), mechanism); err != nil {
			t.Error(err)
		}
	}
	version := func(major, minor byte) []byte {
		g := appendGreeting(nil, mechanismNull, false)
		g[10], g[11] = major, minor
		return g
	}
	if err := checkGreeting(version(3, 0), mechanismNull); err != nil {
		t.Errorf("version 3.0: %v", err)
	}
	for name, greeting := range map[string][]byte{
		"HTTP": append([]byte("GET / HTTP/1.1\r\n"), make([]byte, 48)...), "version 2": version(2, 0),
		"other mechanism": appendGreeting(nil, mechanismCurve, false),
	} {
		if err := checkGreeting(greeting, mechanismNull); !errors.Is(err, errProtocol) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestMetadata(t *testing.T) {
	for _, test := range []struct {
		theirs, ours string
		suits        bool
	}{
		{typeDealer, typeRouter, true}, {typeRouter, typeDealer, true}, {"REQ", typeRouter, true}, {"SUB", typePub, true},
		{"SUB", typeDealer, false}, {"PUSH", typeRouter, false},
	} {
		if err := checkMetadata(appendMetadata(nil, test.theirs), test.ours); (err == nil) != test.suits {
			t.Errorf("%s with %s: %v", test.theirs, test.ours, err)
		}
	}
	full := appendProperty(nil, "Socket-Type", typeDealer)
	for n := range full {
		if checkMetadata(full[:n], typeRouter) == nil {
			t.Errorf("accepted %q", full[:n])
		}
	}
}
