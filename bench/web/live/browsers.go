package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

const (
	// openers is the number of streams that are opened at once.
	openers = 64
	// lossTimeout is the silence after which missing deliveries count as lost.
	lossTimeout = 3 * time.Second
)

// browsers is the process that reads all streams. A stream that ends is not opened again.
type browsers struct {
	harness.NoProber
	replicas []harness.Member
	shared   bool // the open streams have one topic
	streams  []*net.TCPConn
	readers  sync.WaitGroup

	mu     sync.Mutex
	sample *harness.Sample // of the deliveries since the last collectJob
}

func startBrowsers(_ context.Context, s harness.Spec) (process, func(), error) {
	b := &browsers{replicas: s.Members, sample: new(harness.Sample)}
	return b, b.closeAll, nil
}

func (b *browsers) closeAll() {
	for _, conn := range b.streams {
		if conn != nil {
			conn.Close()
		}
	}
	b.readers.Wait()
	b.streams = nil
}

// openJob opens the streams of an audience. It keeps the open ones if they are a part of it.
type openJob struct{ Audience audience }

// Run returns when each stream has its first event.
func (j *openJob) Run(_ context.Context, p process) (any, error) {
	b := p.(*browsers)
	if b.shared != j.Audience.Shared || len(b.streams) > j.Audience.Streams {
		b.closeAll()
	}

	kept := len(b.streams)
	b.shared = j.Audience.Shared
	b.streams = append(b.streams, make([]*net.TCPConn, j.Audience.Streams-kept)...)
	return nil, harness.Parallel(openers, len(b.streams)-kept, func(_, i int) error {
		return b.open(kept+i, j.Audience.topic(kept+i))
	})
}

// open opens the stream with a number, and starts its reader.
func (b *browsers) open(stream int, topic string) error {
	addr := b.replicas[stream%len(b.replicas)].ExtraAddr()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	b.streams[stream] = conn.(*net.TCPConn)
	if err := b.streams[stream].SetLinger(0); err != nil { // or closed streams would use up the ports
		return err
	}

	query := url.Values{"topic": {topic}, "cf_connect": {`{"id":1,"connect":{}}`}} // the second is for centrifuge
	if _, err := fmt.Fprintf(conn, "GET /?%s HTTP/1.1\r\nHost: %s\r\n\r\n", query.Encode(), addr); err != nil {
		return err
	}
	reply, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}

	lines := bufio.NewScanner(reply.Body)
	for lines.Scan() {
		if bytes.HasPrefix(lines.Bytes(), []byte("data:")) {
			b.readers.Go(func() { b.read(lines) })
			return nil
		}
	}
	return errors.Join(fmt.Errorf("a stream with the status %s has ended before its first event", reply.Status), lines.Err())
}

// read records the deliveries of a stream until it ends.
func (b *browsers) read(lines *bufio.Scanner) {
	for lines.Scan() {
		_, rest, _ := bytes.Cut(lines.Bytes(), []byte(stampPrefix))
		digits, _, _ := bytes.Cut(rest, []byte(","))
		if len(digits) == 0 {
			continue
		}
		sent, err := strconv.ParseInt(string(digits), 10, 64)
		if err != nil {
			continue // a damaged event counts as lost
		}

		delay := time.Since(time.Unix(0, sent))
		b.mu.Lock()
		b.sample.Latency.Add(delay, 1)
		b.mu.Unlock()
	}
}

func (b *browsers) delivered() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.sample.Done()
}

// collectJob waits for a number of deliveries since the last such job.
type collectJob struct{ Deliveries uint64 }

// Run returns a *harness.Sample whose failed operations are the lost deliveries.
func (j *collectJob) Run(_ context.Context, p process) (any, error) {
	b := p.(*browsers)
	delivered, progress := b.delivered(), time.Now()
	for delivered < j.Deliveries && time.Since(progress) < lossTimeout {
		time.Sleep(harness.PollInterval)
		if now := b.delivered(); now > delivered {
			delivered, progress = now, time.Now()
		}
	}

	b.mu.Lock()
	sample := b.sample
	b.sample = new(harness.Sample)
	b.mu.Unlock()

	if sample.Done() == 0 || sample.Done() > j.Deliveries {
		return nil, fmt.Errorf("got %d deliveries, want %d", sample.Done(), j.Deliveries)
	}
	sample.Failed = j.Deliveries - sample.Done()
	return sample, nil
}
