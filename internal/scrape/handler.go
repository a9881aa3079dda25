// Package scrape collects the metrics of a node, the process and the Go runtime, and serves them to
// Prometheus.
//
// It uses Prometheus's data model and encoders, but not its client. The client imports expvar, which
// shows the command line on http.DefaultServeMux of every program that links it.
package scrape

import (
	"compress/gzip"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
)

// Gatherer is a source of a program's own metrics. A prometheus.Gatherer is one.
type Gatherer interface {
	Gather() ([]*dto.MetricFamily, error)
}

// Handler returns a handler that serves the metrics of the node, the process and the Go runtime,
// and those of program, which may be nil. If two have the same name, it serves the program's.
func Handler(node Node, program Gatherer) http.Handler {
	collector := NewCollector(node)
	scrapes := &coalescer{collect: func() []*dto.MetricFamily {
		var own []*dto.MetricFamily
		if program != nil {
			own, _ = program.Gather() // a faulty collector must not hide the metrics that alerts depend on
		}

		process := new(output)
		process.runtime()
		process.process()

		all := slices.Concat(own, collector.Collect(), process.sorted())
		slices.SortStableFunc(all, compareFamilies)
		return slices.CompactFunc(all, func(a, b *dto.MetricFamily) bool { return compareFamilies(a, b) == 0 })
	}}

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { write(w, r, scrapes.join()()) })
}

// write sends families in the format and the encoding that r prefers.
func write(w http.ResponseWriter, r *http.Request, families []*dto.MetricFamily) {
	format := expfmt.NegotiateAccept(r.Header, expfmt.DefaultAcceptedFormats()...)
	w.Header().Set("Content-Type", string(format))
	w.Header().Add("Vary", "Accept, Accept-Encoding")

	var body io.Writer = w
	if acceptsGzip(r) {
		w.Header().Set("Content-Encoding", "gzip")
		compressor := gzip.NewWriter(w)
		defer compressor.Close()
		body = compressor
	}

	encoder := expfmt.NewEncoder(body, format)
	for _, family := range families {
		_ = encoder.Encode(family) // the client has left, or this family of the program is invalid
	}
}

func acceptsGzip(r *http.Request) bool {
	for coding := range strings.SplitSeq(r.Header.Get("Accept-Encoding"), ",") {
		name, weight, _ := strings.Cut(strings.ReplaceAll(coding, " ", ""), ";q=")
		if strings.EqualFold(name, "gzip") {
			q, err := strconv.ParseFloat(weight, 64)
			return err != nil || q > 0
		}
	}
	return false
}
