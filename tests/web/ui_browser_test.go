package web

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/kith-go/kith/internal/testutil/need"
)

// patience is how long conditions may take to hold.
const patience = time.Minute

// startBrowser starts a browser without windows, which ends with the test. It skips the test if none is installed.
func startBrowser(t *testing.T, more ...chromedp.ExecAllocatorOption) context.Context {
	t.Helper()
	path := need.Program(t, "chromium", "chromium")
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.WSURLReadTimeout(patience),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true))
	options = append(options, more...)
	if os.Geteuid() == 0 { // chromium has no sandbox for root
		options = append(options, chromedp.NoSandbox)
	}
	ctx, cancel := chromedp.NewExecAllocator(t.Context(), options...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	if err := chromedp.Do(ctx); err != nil {
		t.Fatal(err)
	}
	return ctx
}

// tab is a tab of the browser.
type tab struct {
	t   *testing.T
	ctx context.Context
}

// open opens a tab with its own cookies and session storage.
func open(t *testing.T, browser context.Context, url string) *tab {
	t.Helper()
	b := newTab(t, browser, chromedp.WithNewBrowserContext())
	b.run(chromedp.Navigate(url))
	return b
}

// newTab opens an empty tab. Without options, it shares the cookies and connections of its parent.
// Errors of its scripts fail the test.
func newTab(t *testing.T, parent context.Context, options ...chromedp.ContextOption) *tab {
	t.Helper()
	ctx, cancel := chromedp.NewContext(parent, options...)
	t.Cleanup(cancel)
	b := &tab{t, ctx}
	err := chromedp.Listen(ctx, func(event any) {
		if e, ok := event.(*runtime.EventExceptionThrown); ok {
			t.Errorf("a script of the page has failed: %v", e.ExceptionDetails)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func (b *tab) run(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	if err := chromedp.Do(ctx, steps...); err != nil {
		b.t.Fatalf("%v\n%s", err, b.text("body"))
	}
}

// is returns the value of a condition in JavaScript.
func (b *tab) is(condition string) bool {
	b.t.Helper()
	holds, err := chromedp.Run(b.ctx, chromedp.Evaluate[bool]("Boolean("+condition+")"))
	if err != nil {
		b.t.Fatalf("%s: %v", condition, err)
	}
	return holds
}

// await waits until a condition in JavaScript holds.
func (b *tab) await(condition string) {
	b.t.Helper()
	for deadline := time.Now().Add(patience); !b.is(condition); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			b.screenshot("failure")
			b.t.Fatalf("waited %v for %s; the page shows:\n%s", patience, condition, b.text("body"))
		}
	}
}

// awaitText waits until an element contains a text.
func (b *tab) awaitText(selector, text string) {
	b.t.Helper()
	b.await(fmt.Sprintf("document.querySelector(%q)?.innerText.includes(%q)", selector, text))
}

func (b *tab) text(selector string) string {
	text, err := chromedp.Run(b.ctx, chromedp.Evaluate[string](fmt.Sprintf("document.querySelector(%q)?.innerText ?? ''", selector)))
	if err != nil {
		return err.Error()
	}
	return text
}

// click clicks on the button or link with this text.
func (b *tab) click(text string) {
	b.t.Helper()
	b.await(fmt.Sprintf(`[...document.querySelectorAll("a, button:not(.sort)")].filter((e) => e.textContent === %q && !e.disabled).slice(-1).map((e) => e.click()).length`, text))
}

// screenshot stores a picture of the whole page, which go test keeps with -artifacts.
func (b *tab) screenshot(name string) {
	b.t.Helper()
	if err := b.save(filepath.Join(b.t.ArtifactDir(), name+".png")); err != nil {
		b.t.Error(err)
	}
}

// save writes a picture of the whole page to a PNG file.
func (b *tab) save(path string) error {
	picture, err := chromedp.Run(b.ctx, chromedp.FullScreenshot(100))
	if err != nil {
		return err
	}
	return os.WriteFile(path, picture, 0o644)
}

// screenshots stores pictures in both colour schemes, as wide as a desktop and as a phone. Nothing may be wider than the page.
func (b *tab) screenshots(name string) {
	b.t.Helper()
	for _, scheme := range []string{"light", "dark"} {
		for device, width := range map[string]int64{"desktop": 1280, "phone": 390} {
			b.run(chromedp.EmulateViewport(width, 844))
			media := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}}
			if _, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia, media); err != nil {
				b.t.Fatal(err)
			}
			if !b.is("document.documentElement.scrollWidth <= innerWidth") {
				b.t.Errorf("%s is wider than a %s", name, device)
			}
			b.screenshot(name + "-" + device + "-" + scheme)
		}
	}
	b.run(chromedp.EmulateViewport(1280, 844))
}
