package metrics_test

import (
	"compress/gzip"
	"errors"
	"io"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"

	"github.com/kith-go/kith/metrics"
)

// Dashboards for Go programs expect the names and types of Prometheus's client.
func TestHandlerHasTheMetricsOfTheClient(t *testing.T) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics.New(fakeNode{functions: 1}), collectors.NewGoCollector())
	if runtime.GOOS == "linux" {
		registry.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	}
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}

	page := scrape(fakeNode{functions: 1})
	for _, family := range families {
		want := "# TYPE " + family.GetName() + " " + strings.ToLower(family.GetType().String()) + "\n"
		if strings.HasPrefix(family.GetName(), "kith_") {
			var text strings.Builder
			if _, err := expfmt.MetricFamilyToText(&text, family); err != nil {
				t.Fatal(err)
			}
			want = text.String()
		}
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %s", want)
		}
	}
}

func TestHandlerNegotiates(t *testing.T) {
	const protobuf = "application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;encoding=delimited"
	for _, tt := range []struct {
		accept, encoding string
		format           expfmt.FormatType
		compressed       bool
	}{
		{"", "", expfmt.TypeTextPlain, false},
		{"*/*", "br, gzip;q=0.5", expfmt.TypeTextPlain, true},
		{"text/plain", "gzip; q=0", expfmt.TypeTextPlain, false},
		{protobuf, "gzip", expfmt.TypeProtoDelim, true},
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/metrics", nil)
		r.Header.Set("Accept", tt.accept)
		r.Header.Set("Accept-Encoding", tt.encoding)
		metrics.Handler(fakeNode{}).ServeHTTP(w, r)

		format, compressed := expfmt.ResponseFormat(w.Header()), w.Header().Get("Content-Encoding") == "gzip"
		if format.FormatType() != tt.format || compressed != tt.compressed {
			t.Fatalf("%+v: got %v", tt, w.Header())
		}

		var body io.Reader = w.Body
		var err error
		if compressed {
			body, err = gzip.NewReader(body)
		}
		if err == nil {
			err = expfmt.NewDecoder(body, format).Decode(new(dto.MetricFamily))
		}
		if err != nil {
			t.Errorf("%+v: %v", tt, err)
		}
	}
}

func TestFaultyProgramHidesNoMetric(t *testing.T) {
	program := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		return []*dto.MetricFamily{{Name: new("a_family_without_series")}}, errors.New("a collector has failed")
	})

	w := httptest.NewRecorder()
	metrics.HandlerWith(fakeNode{}, program).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	if !strings.Contains(w.Body.String(), "\nkith_consensus_has_leader 1\n") {
		t.Errorf("got %d %s", w.Code, w.Body)
	}
}

func TestSeveralNodesInOneRegistry(t *testing.T) {
	registry := prometheus.NewPedanticRegistry()
	for _, replica := range []string{"a", "b"} {
		prometheus.WrapRegistererWith(prometheus.Labels{"replica": replica}, registry).MustRegister(metrics.New(fakeNode{}))
	}
	if families, err := registry.Gather(); err != nil || len(families[0].Metric) != 2 {
		t.Errorf("got %d families, %v", len(families), err)
	}
}
