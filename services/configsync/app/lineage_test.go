package app

import (
	"maps"
	"slices"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

// starts are the epochs of a log, with the number of messages before each.
type starts map[int64]int64

// lead makes the storage the master of the last epoch of a log with end messages, all in queue 0 of topicA.
func (f *fakeStorage) lead(epochs starts, end int64) {
	f.set(topicA, 0, queueEnds{})
	f.mu.Lock()
	defer f.mu.Unlock()
	f.master, f.lineage, f.end = true, nil, end
	for _, e := range slices.Sorted(maps.Keys(epochs)) {
		f.epoch, f.lineage = e, append(f.lineage, &storagev1.Epoch{Epoch: e, StartOffset: epochs[e], Id: 7})
	}
	close(f.changed)
	f.changed = make(chan struct{})
}

func shortStartWait(c *Config) { c.StartWait = 100 * time.Millisecond }

// TestOffsetsAcrossEpochs: offset 180 was committed in one log, and counts in another as far as the two are the same.
func TestOffsetsAcrossEpochs(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	for name, c := range map[string]struct {
		before, after starts
		want          int64
	}{
		"a missed epoch truncated":  {starts{1: 0}, starts{1: 0, 2: 150, 3: 300}, 150},
		"a missed epoch kept all":   {starts{1: 0}, starts{1: 0, 2: 200, 3: 300}, 180},
		"their epoch was empty":     {starts{1: 0, 2: 200}, starts{1: 0, 4: 200}, 180},
		"their epoch was truncated": {starts{1: 0, 2: 100}, starts{1: 0, 3: 300}, 100},
		"everything was truncated":  {starts{1: 0}, starts{2: 0}, 0},
	} {
		t.Run(name+", on a slave that becomes master", func(t *testing.T) {
			t.Parallel()
			g, st := withStorages(t, 2, shortStartWait)
			st[0].lead(c.before, 200)
			g[0].start().awaitOpen().commit(topicA, groupA, 180)
			g[1].start().awaitOffset(topicA, groupA, 180)
			g[1].halt()
			g[0].halt()
			st[1].lead(c.after, 400)
			if got := g[1].start().awaitOpen().offset(topicA, groupA); got != c.want {
				t.Errorf("offset %d, want %d", got, c.want)
			}
		})
		t.Run(name+", on a master that returns as a slave", func(t *testing.T) {
			t.Parallel()
			g, st := withStorages(t, 2, shortStartWait)
			st[0].lead(c.before, 200)
			g[0].start().awaitOpen().commit(topicA, groupA, 180)
			g[0].halt()
			st[0].be(false, 1)
			st[1].lead(c.after, 400)
			g[1].start().awaitOpen()
			g[0].start()
			same(t, g...)
			if got := g[1].offset(topicA, groupA); got != c.want {
				t.Errorf("offset %d, want %d", got, c.want)
			}
		})
	}
}

// TestOldOffsetsKeepLaterProgress: a new master's truncated offset goes back only to what a peer has committed since.
func TestOldOffsetsKeepLaterProgress(t *testing.T) {
	t.Parallel()
	g, st := withStorages(t, 2, shortStartWait)
	st[0].lead(starts{1: 0}, 200)
	g[0].start().awaitOpen().commit(topicA, groupA, 180)
	g[0].commit(topicA, "Fast", 180)
	g[0].halt()
	st[1].lead(starts{1: 0, 2: 150}, 300)
	g[1].start().awaitOpen().commit(topicA, groupA, 170)
	g[1].commit(topicA, "Fast", 290)
	st[1].be(false, 3)
	st[0].lead(starts{1: 0, 2: 150, 3: 300}, 400)
	g[0].cfg.StartWait = time.Minute
	g[0].start().awaitOpen()
	if slow, fast := g[0].offset(topicA, groupA), g[0].offset(topicA, "Fast"); slow != 170 || fast != 290 {
		t.Errorf("offsets %d and %d, want 170 and 290", slow, fast)
	}
}

// TestOffsetsAwaitReadable: messages that a new master has, and shows only once a slave confirms, are not truncated.
func TestOffsetsAwaitReadable(t *testing.T) {
	t.Parallel()
	g, st := withStorages(t, 1)
	st[0].lead(starts{1: 0}, 200)
	g[0].start().awaitOpen().commit(topicA, groupA, 180)
	g[0].halt()
	st[0].lead(starts{1: 0, 2: 200}, 200)
	st[0].mu.Lock()
	st[0].hidden = 50
	st[0].mu.Unlock()
	if got := g[0].start().awaitOpen().offset(topicA, groupA); got != 180 {
		t.Errorf("offset %d, want 180", got)
	}
}
