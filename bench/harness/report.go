package harness

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// Report collects results and prints them in the order in which they were added.
type Report struct {
	// PerRival adds the other system to the name of a rate: "requests c=64 vs nats".
	PerRival bool

	name    NameFunc
	cases   []Case
	samples map[Case][]*Sample
	metrics []*metric
}

// metric is a result outside the table of rates.
type metric struct {
	name    string
	unit    string
	systems []*System
	values  map[*System][]float64
}

// NewReport returns an empty report. The function name returns the names of rates.
func NewReport(name NameFunc) *Report { return &Report{name: name, samples: make(map[Case][]*Sample)} }

// Add adds the sample of one round.
func (r *Report) Add(m Case, s *Sample) {
	if r.samples[m] == nil {
		r.cases = append(r.cases, m)
	}
	r.samples[m] = append(r.samples[m], s)
}

// AddMetric adds a value for which lower is better.
func (r *Report) AddMetric(name, unit string, sys *System, value float64) {
	i := slices.IndexFunc(r.metrics, func(e *metric) bool { return e.name == name })
	if i < 0 {
		i = len(r.metrics)
		r.metrics = append(r.metrics, &metric{name: name, unit: unit, values: make(map[*System][]float64)})
	}
	e := r.metrics[i]
	if e.values[sys] == nil {
		e.systems = append(e.systems, sys)
	}
	e.values[sys] = append(e.values[sys], value)
}

// Median returns the median of values, or 0 if there are none.
func Median[T float64 | time.Duration](values []T) T {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// valuesOf returns one measure of each round.
func valuesOf[T float64 | time.Duration](samples []*Sample, measure func(*Sample) T) []T {
	values := make([]T, len(samples))
	for i, s := range samples {
		values[i] = measure(s)
	}
	return values
}

// medianOf returns the median of one measure over all rounds.
func medianOf[T float64 | time.Duration](samples []*Sample, measure func(*Sample) T) T {
	return Median(valuesOf(samples, measure))
}

// Rate returns the median of the operations per second, 0 for a case that was not measured.
func (r *Report) Rate(m Case) float64 { return medianOf(r.samples[m], (*Sample).Rate) }

func (r *Report) cpu(m Case) float64 { return medianOf(r.samples[m], (*Sample).CPUPer10k) }

// Print prints the tables, followed by one line for each comparison.
func (r *Report) Print(w io.Writer) error {
	for _, table := range []func(io.Writer) error{r.caseTable, r.metricTable} {
		if err := table(w); err != nil {
			return err
		}
	}
	r.printLines(w)
	return nil
}

// caseTable prints a row for each case.
func (r *Report) caseTable(w io.Writer) error {
	if len(r.cases) == 0 {
		return nil
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "system\toperation\tvariant\tcallers\tops/s\tp50\tp99\tmax\tCPU s/10k\tfailed\t")
	cases := slices.SortedStableFunc(slices.Values(r.cases), func(a, b Case) int {
		return cmp.Or(r.row(a)-r.row(b), a.Callers-b.Callers)
	})
	for _, m := range cases {
		samples := r.samples[m]
		var failed uint64
		for _, s := range samples {
			failed += s.Failed
		}
		fmt.Fprintf(t, "%s%s\t%s\t%s\t%d\t%.0f\t%s\t%s\t%s\t%.3f\t%d\t\n", m.System.Name, m.System.Path, m.Op, m.Variant, m.Callers,
			r.Rate(m),
			FormatDuration(medianOf(samples, (*Sample).P50)),
			FormatDuration(medianOf(samples, (*Sample).P99)),
			FormatDuration(medianOf(samples, (*Sample).Max)),
			r.cpu(m), failed)
	}
	fmt.Fprintln(t)
	return t.Flush()
}

// row groups cases that differ only in the system and the number of callers.
func (r *Report) row(m Case) int {
	return slices.IndexFunc(r.cases, func(other Case) bool { return other.Op == m.Op && other.Variant == m.Variant })
}

// metricTable prints a row for each metric and system.
func (r *Report) metricTable(w io.Writer) error {
	if len(r.metrics) == 0 {
		return nil
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "measure\tsystem\tmedian\tmin\tmax\trounds")
	for _, e := range r.metrics {
		for _, sys := range e.systems {
			v := e.values[sys]
			fmt.Fprintf(t, "%s\t%s%s\t%s\t%s\t%s\t%d\n", e.name, sys.Name, sys.Path, formatValue(Median(v), e.unit),
				formatValue(slices.Min(v), e.unit), formatValue(slices.Max(v), e.unit), len(v))
		}
	}
	fmt.Fprintln(t)
	return t.Flush()
}

// FormatDuration formats d with three significant digits.
func FormatDuration(d time.Duration) string {
	unit := time.Duration(1)
	for d/unit >= 1000 {
		unit *= 10
	}
	return d.Round(unit).String()
}

// printLines prints one line for each comparison of kith with another system. A ratio above 1 means
// that kith is better.
func (r *Report) printLines(w io.Writer) {
	for _, m := range r.cases {
		for _, rival := range r.cases {
			if m.System.IsKith() && rival.System.isRivalOf(m.System) && rival == (Case{rival.System, m.Op, m.Variant, m.Callers}) {
				r.printRate(w, m, rival)
			}
		}
	}
	for _, e := range r.metrics {
		e.printLines(w)
	}
}

func (r *Report) printRate(w io.Writer, m, rival Case) {
	name := r.name(m, m.System.Path)
	if r.PerRival {
		name = PerRivalName(name, rival.System)
	}

	ours, theirs := r.samples[m], r.samples[rival]
	ratio := pairedRatio(valuesOf(ours, (*Sample).Rate), valuesOf(theirs, (*Sample).Rate))
	fmt.Fprintf(w, "%s: kith %.0f/s %s %.0f/s ratio %v\n", name, r.Rate(m), rival.System.Name, r.Rate(rival), ratio)

	if m.Callers == CPUCallers && r.cpu(m) > 0 { // otherwise it was not measured
		printLowerIsBetter(w, CPUName(name), "s", valuesOf(ours, (*Sample).CPUPer10k), rival.System, valuesOf(theirs, (*Sample).CPUPer10k))
	}
}

func (e *metric) printLines(w io.Writer) {
	for _, sys := range e.systems {
		if !sys.IsKith() {
			continue
		}
		name, alone := e.name+sys.Path, true
		for _, rival := range e.systems {
			if rival.isRivalOf(sys) {
				printLowerIsBetter(w, name, e.unit, e.values[sys], rival, e.values[rival])
				alone = false
			}
		}
		if alone {
			fmt.Fprintf(w, "%s: kith %s\n", name, formatValue(Median(e.values[sys]), e.unit))
		}
	}
}

func printLowerIsBetter(w io.Writer, name, unit string, ours []float64, rival *System, theirs []float64) {
	fmt.Fprintf(w, "%s: kith %s %s %s ratio %v\n", name,
		formatValue(Median(ours), unit), rival.Name, formatValue(Median(theirs), unit), pairedRatio(theirs, ours))
}

// formatValue formats v with three significant digits and the unit, if any.
func formatValue(v float64, unit string) string {
	digits := fmt.Sprintf("%.3g", v)
	if v >= 100 {
		digits = fmt.Sprintf("%.0f", v)
	}
	return strings.TrimSuffix(digits+" "+unit, " ")
}

// Milliseconds converts d for [Report.AddMetric].
func Milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
