package web

import (
	"time"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
)

// recorder notes all that the EventSources of a page do, without a change of the page.
const recorder = `
window.recorded = {Sources: 0, Errors: 0, Events: []};
window.sources = [];
window.EventSource = class extends EventSource {
	constructor(...args) {
		super(...args);
		recorded.Sources = sources.push(this);
		this.addEventListener("error", () => recorded.Errors++);
		for (const name of ["note", "board", "reload", "denied"]) {
			this.addEventListener(name, (e) => recorded.Events.push({Name: name, Data: e.data}));
		}
	}
};`

// longestRetry is above the time after which any page here opens another EventSource.
const longestRetry = 8 * time.Second

// recording is what the recorder has noted in a tab.
type recording struct {
	Sources int // that the page has created
	Errors  int // each end of a stream, and each failed attempt
	Events  []recordedEvent
}

type recordedEvent struct{ Name, Data string }

// record loads a page with the recorder.
func (b *tab) record(url string) *tab {
	b.t.Helper()
	params := page.AddScriptToEvaluateOnNewDocumentParams{Source: recorder}
	if _, err := chromedp.Call(b.ctx, page.AddScriptToEvaluateOnNewDocument, params); err != nil {
		b.t.Fatal(err)
	}
	b.run(chromedp.Navigate(url))
	return b
}

func (b *tab) recording() recording {
	b.t.Helper()
	r, err := chromedp.Run(b.ctx, chromedp.Evaluate[recording]("window.recorded"))
	if err != nil {
		b.t.Fatal(err)
	}
	return r
}

// wantSilence checks that the tabs close their streams, and open no further ones.
func wantSilence(tabs ...*tab) {
	const closed = "sources.every((s) => s.readyState === EventSource.CLOSED)"
	var before []int
	for _, b := range tabs {
		b.await(closed)
		before = append(before, b.recording().Sources)
	}

	time.Sleep(longestRetry) // only time can show that nothing happens
	for i, b := range tabs {
		if after := b.recording().Sources; after != before[i] {
			b.t.Errorf("tab %d has opened %d more streams", i+1, after-before[i])
		}
	}
}
