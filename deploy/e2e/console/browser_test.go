package console

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/backoff"
)

// Widths of the screens, CSS pixels.
const (
	laptop = 1280
	phone  = 390
)

// browser is one tab of a headless Chromium.
type browser struct {
	t    *testing.T
	tab  context.Context //nolint:containedctx // chromedp names a tab by its context
	base string          // of the console
}

// newBrowser starts Chromium. Errors of scripts and breaches of the content security policy fail the test.
func newBrowser(t *testing.T, base string) *browser {
	path, err := exec.LookPath(*chromium)
	if err != nil {
		t.Fatalf("%v: install Chromium (apt-get install chromium), or name it: make console CHROMIUM=path", err)
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.DisableGPU,
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("disable-lcd-text", true), chromedp.Flag("font-render-hinting", "none"),
		chromedp.Flag("no-proxy-server", true), chromedp.StartTimeout(cluster.Patience),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"))
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox)
	}
	ctx, end := chromedp.NewExecAllocator(context.WithoutCancel(t.Context()), options...)
	tab, closeTab := chromedp.NewContext(ctx)
	var watcher sync.WaitGroup
	t.Cleanup(func() { closeTab(); end(); watcher.Wait() })
	must(t, chromedp.Do(tab))
	messages := chromedp.Console(tab)
	watcher.Go(func() {
		for m, err := range messages {
			if err != nil {
				return
			}
			if m.IsException() || m.Type == chromedp.ConsoleError && m.Source != "network" {
				t.Errorf("the browser logs: %v", m)
			}
		}
	})
	b := &browser{t: t, tab: tab, base: base}
	b.screen(laptop, "light")
	return b
}

// in returns the same tab for a subtest.
func (b *browser) in(t *testing.T) *browser { return &browser{t: t, tab: b.tab, base: b.base} }

func (b *browser) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.tab, patience)
	defer cancel()
	must(b.t, chromedp.Do(ctx, steps...))
}

func (b *browser) screen(width int64, scheme string) {
	b.t.Helper()
	b.do(chromedp.EmulateViewport(width, 800), chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
		_, err := chromedp.Call(ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
		})
		return err
	}))
}

// load does what leads to another page, and returns the HTTP status of that.
func (b *browser) load(step chromedp.Action[chromedp.Void]) int {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.tab, patience)
	defer cancel()
	response, err := chromedp.RunResponse(ctx, step)
	must(b.t, err)
	return int(response.Status)
}

// open opens a path, and returns its HTTP status.
func (b *browser) open(path string) int {
	b.t.Helper()
	return b.load(chromedp.Navigate(b.base + path))
}

// visit opens a path, and returns how long the browser took from the request until the page was loaded. It asks
// again while the console has not reached the cluster, or not in time.
func (b *browser) visit(path string) time.Duration {
	b.t.Helper()
	status, late := b.open(path), time.Now().Add(patience)
	for status == 503 && time.Now().Before(late) && backoff.Sleep(b.tab, 100*time.Millisecond) {
		status = b.open(path)
	}
	if status != 200 {
		b.t.Fatalf("%s: status %d\n%s", path, status, b.text("body"))
	}
	const loaded = `performance.getEntriesByType("navigation")[0].loadEventStart`
	b.await("the load event", loaded+" > 0")
	return time.Duration(eval[float64](b, loaded) * float64(time.Millisecond))
}

// follow clicks on what leads to another page, and returns the HTTP status of that.
func (b *browser) follow(selector string) int {
	b.t.Helper()
	return b.load(chromedp.Click(chromedp.CSS(selector)))
}

func (b *browser) click(selector string) {
	b.t.Helper()
	b.do(chromedp.Click(chromedp.CSS(selector)))
}

func (b *browser) fill(selector, text string) {
	b.t.Helper()
	eval[string](b, fmt.Sprintf(`document.querySelector(%s).value = ""`, js(selector)))
	b.do(chromedp.SendKeys(chromedp.CSS(selector), text))
}

func eval[T any](b *browser, expression string) T {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.tab, patience)
	defer cancel()
	v, err := chromedp.Run(ctx, chromedp.Evaluate[T](expression))
	must(b.t, err)
	return v
}

func js(s string) string {
	quoted, _ := json.Marshal(s)
	return string(quoted)
}

func textOf(selector string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(%s)].map(e => e.innerText).join("\n")`, js(selector))
}

// text returns what the elements show.
func (b *browser) text(selector string) string {
	b.t.Helper()
	return eval[string](b, textOf(selector))
}

func (b *browser) count(selector string) int {
	b.t.Helper()
	return eval[int](b, fmt.Sprintf(`document.querySelectorAll(%s).length`, js(selector)))
}

// shows checks that the elements show all these texts at one time. A page that keeps itself current is waited for: a
// slow node or sample may be missing from one version of it.
func (b *browser) shows(selector string, texts ...string) {
	b.t.Helper()
	if b.count("body[data-every]") > 0 {
		all, _ := json.Marshal(texts)
		b.await(fmt.Sprintf("%q in %s", texts, selector), fmt.Sprintf("%s.every(t => %s.includes(t))", all, textOf(selector)))
		return
	}
	got := b.text(selector)
	for _, want := range texts {
		if !strings.Contains(got, want) {
			b.t.Fatalf("%s lacks %q; the page:\n%s", selector, want, b.text("body"))
		}
	}
}

// await waits until an expression is true. The page is not loaded again: it has to keep itself current.
func (b *browser) await(what, expression string) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.tab, patience)
	defer cancel()
	for {
		// An error means that the page is being left for another.
		if ok, err := chromedp.Run(ctx, chromedp.Evaluate[bool]("!!("+expression+")")); ok && err == nil {
			return
		}
		if !backoff.Sleep(ctx, 25*time.Millisecond) {
			b.t.Fatalf("waited %v for %s; the page:\n%s", patience, what, b.text("body"))
		}
	}
}

func (b *browser) awaitText(selector, text string) {
	b.t.Helper()
	b.await(fmt.Sprintf("%q in %s", text, selector), textOf(selector)+".includes("+js(text)+")")
}

// shoot saves the page as a laptop and, in the dark, a phone show it. Neither may have to scroll sideways.
func (b *browser) shoot(name string) {
	b.t.Helper()
	for _, s := range []struct {
		name, scheme string
		width        int64
	}{{"phone", "dark", phone}, {"laptop", "light", laptop}} {
		b.screen(s.width, s.scheme)
		// In one step, as the next version of the page may begin another animation.
		b.await("the end of animations",
			"(window.over = document.documentElement.scrollWidth - innerWidth, document.getAnimations().length === 0)")
		if over := eval[int](b, "window.over"); over > 0 {
			b.t.Errorf("%s is %d pixels wider than a %s", name, over, s.name)
		}
		if *shots != "" {
			png, err := chromedp.Run(b.tab, chromedp.FullScreenshot(100))
			must(b.t, err)
			must(b.t, os.MkdirAll(*shots, 0o755))
			must(b.t, os.WriteFile(filepath.Join(*shots, name+"-"+s.name+".png"), png, 0o644))
		}
	}
}
