package main

import (
	"fmt"
	"html"
	"math"
	"strings"
)

// chartFile is the chart with which docs/design/performance.md begins.
const chartFile = "docs/design/performance.svg"

// bar is one ratio in the chart.
type bar struct{ label, suite, figure, rival string }

var bars = []bar{
	{"puts, 1 caller", "kv", "puts leader c=1", "dragonboat"},
	{"puts, 64 callers", "kv", "puts leader c=64", "dragonboat"},
	{"puts, 256 callers", "kv", "puts leader c=256", "dragonboat"},
	{"puts, 64 callers", "kv", "puts leader c=64", "hashicorp"},
	{"puts, 64 callers", "kv", "puts leader c=64", "etcd"},
	{"puts over HTTP, 64 callers", "kv", "puts leader over HTTP c=64", "etcd"},
	{"linearizable reads, 64 callers", "kv", "linearizable reads leader c=64", "etcd"},
	{"put across zones, p99", "zones", "zones: put p99 at the leader", "etcd"},
	{"read across zones, p99", "zones", "zones: read p99 at the leader", "etcd"},
	{"lock under overload, p99", "overload", overloadedLock, "etcd"},
	{"a change to 1,000 watchers", "kv", watchersP99, "etcd"},
	{"handovers of a lock, 16 callers", "lock", "handovers of one lock c=16", "zookeeper"},
	{"takeover from a killed holder", "lock", "holder killed to next grant", "etcd"},
	{"takeover from a silent holder", "lock", holderSilent, "etcd"},
	{"the same if it was the leader", "lock", bothSilent, "etcd"},
	{"requests, 64 callers", "msg", "requests c=64", "nats"},
	{"requests, 64 callers", "msg", "requests c=64", "libzmq"},
}

// The layout of the chart, in pixels.
const (
	chartWidth = 780
	rowHeight  = 24
	chartTop   = 44
	rivalX     = 235 // where the names of the rivals begin
	oneX       = 410 // the ratio 1
	decade     = 125 // from a ratio to ten times as much
)

// chartX returns the position of a ratio on the logarithmic axis.
func chartX(ratio float64) float64 { return oneX + decade*math.Log10(min(max(ratio, 0.3), 500)) }

// chart returns an SVG image of the bars. It has a background, so that dark pages can show it.
func (all results) chart() string {
	var b strings.Builder
	bottom := chartTop + rowHeight*len(bars)
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="13">`+"\n",
		chartWidth, bottom+28)
	b.WriteString(`<rect width="100%" height="100%" fill="white"/>` + "\n")
	b.WriteString(`<text x="12" y="24" font-weight="bold">How many times as fast kith is; black lines are 90 % intervals</text>` + "\n")

	for _, ratio := range []float64{0.5, 1, 3, 10, 30, 100, 300} {
		x := chartX(ratio)
		fmt.Fprintf(&b, `<path d="M%.0f %d V%d" stroke="#ddd"/>`, x, chartTop, bottom)
		fmt.Fprintf(&b, `<text x="%.0f" y="%d" text-anchor="middle" fill="#555">%v</text>`+"\n", x, bottom+17, ratio)
	}
	for i, one := range bars {
		one.draw(&b, all[one.suite], chartTop+rowHeight*i+rowHeight/2)
	}
	return b.String() + "</svg>\n"
}

// draw writes the row whose middle is at y.
func (one bar) draw(b *strings.Builder, r result, y int) {
	fmt.Fprintf(b, `<text x="12" y="%d">%s</text><text x="%d" y="%[1]d" fill="#555">%[4]s</text>`+"\n",
		y+4, html.EscapeString(one.label), rivalX, html.EscapeString(rivalNames[one.rival]))
	ratio, ok := r.ratio(one.figure, one.rival)
	if !ok {
		return
	}

	colour, end := "#2f6fb2", max(oneX, chartX(ratio))
	if ratio < 1 {
		colour = "#d9822b"
	}
	fmt.Fprintf(b, `<path d="M%d %d H%.1f" stroke="%s" stroke-width="14"/>`, oneX, y, chartX(ratio), colour)

	if p, ok := r.paired[figureKey{one.figure, one.rival}]; ok {
		fmt.Fprintf(b, `<path d="M%.1f %d H%.1f" stroke="black" stroke-width="2"/>`, chartX(p.low), y, chartX(p.high))
		end = max(end, chartX(p.high))
	}
	fmt.Fprintf(b, `<text x="%.0f" y="%d">%s</text>`+"\n", end+6, y+4, formatRatio(ratio))
}
