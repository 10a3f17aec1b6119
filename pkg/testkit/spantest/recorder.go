package spantest

import (
	"context"
	"slices"
	"sync"
	"time"
)

// patience bounds a test's wait for spans.
const patience = 30 * time.Second

// TB is what this package needs of testing.TB.
type TB interface {
	Helper()
	Fatalf(format string, args ...any)
}

// Recorder keeps the spans that it is given. Its zero value is ready, and all methods may be called concurrently.
type Recorder struct {
	mu      sync.Mutex
	spans   Spans
	changed chan struct{} // It is closed when the next span arrives.
}

func (r *Recorder) add(s Span) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.spans = append(r.spans, s)
	if r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
}

func (r *Recorder) watch() (Spans, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.changed == nil {
		r.changed = make(chan struct{})
	}
	return slices.Clip(r.spans), r.changed
}

// Spans returns the spans in the order of their arrival.
func (r *Recorder) Spans() Spans {
	spans, _ := r.watch()
	return spans
}

// Until returns all spans as soon as they satisfy done, or with the error of ctx.
func (r *Recorder) Until(ctx context.Context, done func(Spans) bool) (Spans, error) {
	for {
		spans, changed := r.watch()
		if done(spans) {
			return spans, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return spans, ctx.Err()
		}
	}
}

// Await is Until for a test. It fails the test, with all traces, if the spans do not arrive.
func (r *Recorder) Await(t TB, what string, done func(Spans) bool) Spans {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	spans, err := r.Until(ctx, done)
	if err != nil {
		t.Fatalf("missing: %s\nThe spans are:\n%s", what, spans.Tree(Span.Details))
	}
	return spans
}

// AwaitTree waits for a trace that has one root, lacks no span's parent, and contains the outline (see Spans.Match).
// It returns the spans of that trace.
func (r *Recorder) AwaitTree(t TB, outline string) Spans {
	t.Helper()
	return r.Await(t, "a trace with one root and"+outline, func(s Spans) bool { return s.Match(outline) != nil }).
		Match(outline)
}
