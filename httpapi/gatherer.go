package httpapi

import dto "github.com/prometheus/client_model/go"

// Gatherer is a source of metrics, such as a *prometheus.Registry or prometheus.DefaultGatherer.
type Gatherer interface {
	// Gather returns the current metrics. They are served even if there is an error.
	Gather() ([]*dto.MetricFamily, error)
}
