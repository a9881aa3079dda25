package scrape

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"time"
)

// runtimeMetrics gives the values of package runtime/metrics the names that dashboards know from
// Prometheus's client. A metric is the sum of its sources, and a counter if its name ends in _total.
var runtimeMetrics = []struct{ name, help, sources string }{
	{"go_goroutines", "Goroutines.", "/sched/goroutines:goroutines"},
	{"go_threads", "Threads of the operating system that the runtime owns.", "/sched/threads/total:threads"},
	{"go_sched_gomaxprocs_threads", "The setting GOMAXPROCS.", "/sched/gomaxprocs:threads"},
	{"go_gc_gogc_percent", "The setting GOGC.", "/gc/gogc:percent"},
	{"go_gc_gomemlimit_bytes", "The setting GOMEMLIMIT.", "/gc/gomemlimit:bytes"},

	{"go_memstats_alloc_bytes_total", "Bytes allocated on the heap.", "/gc/heap/allocs:bytes"},
	{"go_memstats_mallocs_total", "Objects allocated on the heap.", "/gc/heap/allocs:objects /gc/heap/tiny/allocs:objects"},
	{"go_memstats_frees_total", "Objects freed on the heap.", "/gc/heap/frees:objects /gc/heap/tiny/allocs:objects"},
	{"go_memstats_heap_objects", "Objects on the heap.", "/gc/heap/objects:objects"},
	{"go_memstats_next_gc_bytes", "Size of the heap at which the next collection should end.", "/gc/heap/goal:bytes"},

	{"go_memstats_sys_bytes", "Memory that the runtime has mapped.", memory("total")},
	{"go_memstats_alloc_bytes", "Memory of the objects on the heap.", memory("heap/objects")},
	{"go_memstats_heap_alloc_bytes", "Memory of the objects on the heap.", memory("heap/objects")},
	{"go_memstats_heap_inuse_bytes", "Memory of the heap that is in use.", memory("heap/objects", "heap/unused")},
	{"go_memstats_heap_idle_bytes", "Memory of the heap that is not in use.", memory("heap/free", "heap/released")},
	{"go_memstats_heap_released_bytes", "Memory of the heap that the system has got back.", memory("heap/released")},
	{"go_memstats_heap_sys_bytes", "Memory of the heap.", memory("heap/objects", "heap/unused", "heap/free", "heap/released")},
	{"go_memstats_stack_inuse_bytes", "Memory for the stacks of goroutines.", memory("heap/stacks")},
	{"go_memstats_stack_sys_bytes", "Memory for the stacks of goroutines and threads.", memory("heap/stacks", "os-stacks")},
	{"go_memstats_mspan_inuse_bytes", "Memory of the mspan structures in use.", memory("metadata/mspan/inuse")},
	{"go_memstats_mspan_sys_bytes", "Memory for mspan structures.", memory("metadata/mspan/inuse", "metadata/mspan/free")},
	{"go_memstats_mcache_inuse_bytes", "Memory of the mcache structures in use.", memory("metadata/mcache/inuse")},
	{"go_memstats_mcache_sys_bytes", "Memory for mcache structures.", memory("metadata/mcache/inuse", "metadata/mcache/free")},
	{"go_memstats_buck_hash_sys_bytes", "Memory for profiles.", memory("profiling/buckets")},
	{"go_memstats_gc_sys_bytes", "Memory for the metadata of the garbage collector.", memory("metadata/other")},
	{"go_memstats_other_sys_bytes", "Other memory of the runtime.", memory("other")},
}

// memory returns the sources for classes of memory.
func memory(classes ...string) (sources string) {
	for _, class := range classes {
		sources += " /memory/classes/" + class + ":bytes"
	}
	return sources
}

// runtime sends the metrics of the Go runtime. It does not stop the world.
func (o *output) runtime() {
	var samples []metrics.Sample
	var owners []int // the index in runtimeMetrics for each sample
	for i, m := range runtimeMetrics {
		for source := range strings.FieldsSeq(m.sources) {
			samples, owners = append(samples, metrics.Sample{Name: source}), append(owners, i)
		}
	}
	metrics.Read(samples)

	sums := make([]uint64, len(runtimeMetrics))
	for i, sample := range samples {
		if sample.Value.Kind() == metrics.KindUint64 { // a later runtime may lack it
			sums[owners[i]] += sample.Value.Uint64()
		}
	}
	for i, m := range runtimeMetrics {
		if strings.HasSuffix(m.name, "_total") {
			counter(o, m.name, m.help, sums[i])
		} else {
			gauge(o, m.name, m.help, sums[i])
		}
	}

	gauge(o, "go_info", "The version of Go; always 1.", 1, "version", runtime.Version())
	o.collections()
}

// collections sends the metrics of the garbage collector's pauses.
func (o *output) collections() {
	const quartiles = 4
	stats := debug.GCStats{PauseQuantiles: make([]time.Duration, quartiles+1)}
	debug.ReadGCStats(&stats)

	pauses := make(map[float64]float64)
	for i, pause := range stats.PauseQuantiles {
		pauses[float64(i)/quartiles] = pause.Seconds()
	}
	summary(o, "go_gc_duration_seconds", "Time for which a garbage collection has paused the program.", uint64(stats.NumGC), stats.PauseTotal, pauses)
	gauge(o, "go_memstats_last_gc_time_seconds", "Unix time of the last garbage collection.", float64(stats.LastGC.UnixNano())/1e9)
}
