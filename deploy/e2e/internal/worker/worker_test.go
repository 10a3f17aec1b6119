package worker_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/worker"
)

// asWorker makes this test's binary a worker.
const asWorker = "TANDEM_TEST_AS_WORKER"

func TestMain(m *testing.M) {
	if os.Getenv(asWorker) == "" {
		m.Run()
		return
	}
	err := worker.Run(context.Background(), os.Stdin, os.Stdout, map[string]worker.Command{
		"add": func(_ context.Context, args *worker.Args, a *worker.Answer) error {
			a.Number["sum"] = float64(args.Int("a")+args.Int("b")) + args.Duration("for").Seconds()
			a.Text["said"] = args.Text("say")
			return nil
		},
		"fail": func(context.Context, *worker.Args, *worker.Answer) error { return errors.New("no") },
	})
	if err != nil {
		panic(err)
	}
}

func TestCommands(t *testing.T) {
	t.Setenv(asWorker, "1")
	p, err := worker.Start(t.Context(), os.Args[0])
	if err != nil {
		t.Fatal(err)
	}
	a, err := p.Do("add a=%d b=2 say=x=y for=3s", 1)
	if err != nil || a.Number["sum"] != 6 || a.Text["said"] != "x=y" {
		t.Errorf("%v, %v", a, err)
	}
	for line, want := range map[string]string{"add a=one": "one", "add for=soon": "soon", "fail at=once": "fail: no (at=once)", "sing": `no command "sing"`} {
		if _, err := p.Do("%s", line); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, due is %q", line, err, want)
		}
	}
	path := filepath.Join(t.TempDir(), "cpu.prof")
	for range 2 { // begin, end
		if _, err := p.Do("profile path=%s", path); err != nil {
			t.Error(err)
		}
	}
	for _, f := range []string{path, strings.TrimSuffix(path, ".prof") + ".allocs.prof"} {
		if i, err := os.Stat(f); err != nil || i.Size() == 0 {
			t.Errorf("%s: %v, %v", f, i, err)
		}
	}
	if err := p.End(); err != nil {
		t.Error(err)
	}
	if _, err := p.Do("add"); !errors.Is(err, os.ErrClosed) {
		t.Errorf("a worker that has ended answers: %v", err)
	}
}

func TestLoop(t *testing.T) {
	const d = 20 * time.Millisecond
	var done [3]atomic.Int64
	a, err := worker.Loop(len(done), d, func(i int) func() error {
		return func() error {
			done[i].Add(1)
			return nil
		}
	})
	if err != nil || a.Number["per second"] <= 0 || a.Number["p99 us"] < a.Number["p50 us"] {
		t.Errorf("%v, %v", a.Number, err)
	}
	for i := range done {
		if done[i].Load() == 0 {
			t.Errorf("caller %d did nothing", i)
		}
	}
	failed := errors.New("no")
	_, err = worker.Loop(2, d, func(i int) func() error {
		return func() error {
			if i == 1 {
				return failed
			}
			return nil
		}
	})
	if !errors.Is(err, failed) {
		t.Errorf("the second caller failed, the loop says %v", err)
	}
}

func TestWindow(t *testing.T) {
	const n, d = 3, 20 * time.Millisecond
	under := make(chan func(error), n)
	var worst, now atomic.Int64
	go func() {
		for done := range under {
			now.Add(-1)
			done(nil)
		}
	}()
	send := func(done func(error)) error {
		worst.Store(max(worst.Load(), now.Add(1)))
		under <- done
		return nil
	}
	if a, err := worker.Window(n, d, send); err != nil || a.Number["per second"] <= 0 || worst.Load() > n {
		t.Errorf("%v, %v, %d under way", a.Number, err, worst.Load())
	}
	close(under)
	failed := errors.New("no")
	for _, send := range []func(func(error)) error{
		func(done func(error)) error { done(failed); return nil },
		func(func(error)) error { return failed },
	} {
		if _, err := worker.Window(1, d, send); !errors.Is(err, failed) {
			t.Errorf("one failed, the window says %v", err)
		}
	}
}
