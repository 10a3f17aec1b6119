package dedup

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tandemlog/tandem/pkg/testkit/testmark"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// logged is a message of the log, as the model knows it.
type logged struct {
	message
	putID  uint64
	stored time.Time
}

// identity leaves of a message what makes it a repeat, by the manual.
func (m message) identity() message {
	if m.key != "" {
		return message{topic: m.topic, key: m.key, half: m.half}
	}
	return m
}

// walk plays random puts and faults against a filter, and against a plain map of the log.
type walk struct {
	*rig
	random *rand.Rand
	model  map[int64]logged // by log offset
	tries  []try            // puts whose outcome is unknown, or whose first try is still under way
	// hostile makes hashes collide and clocks jump. Repeats may then be stored; still nothing else may be dropped.
	hostile                  bool
	dropped, missed, crashes int
}

func pick[T any](w *walk, from ...T) T { return from[w.random.IntN(len(from))] }

func (w *walk) message(topic string, waits bool) message {
	m := message{
		// The last two bodies have the same CRC-32.
		topic: topic, id: fmt.Sprint(w.random.IntN(4)), body: pick(w, "a", "plumless", "buckeroo"), tag: pick(w, "", "t"),
		key: pick(w, "", "", "", "k", "1"),
	}
	if waits {
		m.level = w.random.IntN(3)
		m.half = m.level == 0
	}
	return m
}

// repeats reports whether m, with that put id, may be answered with the message at a log offset.
func (w *walk) repeats(offset int64, m message, putID uint64) bool {
	first, ok := w.model[offset]
	window := w.windows.ByTopic[m.topic]
	return ok && (putID != 0 && first.putID == putID ||
		!m.half && window > 0 && w.now.Sub(first.stored).Abs() <= window && first.identity() == m.identity())
}

func (w *walk) play(p try) {
	offsets, stored := w.put(p)
	for i, m := range p.messages {
		putID := p.id + uint64(i)*min(p.id, 1)
		if !stored[i] {
			if w.dropped++; !w.repeats(offsets[i], m, putID) {
				w.t.Fatalf("%+v was dropped for %+v at %d", m, w.model[offsets[i]], offsets[i])
			}
			continue
		}
		for offset := range w.model {
			if !w.repeats(offset, m, putID) {
				continue
			}
			if w.missed++; !w.hostile && !w.Status().Backfilling {
				w.t.Fatalf("%+v of put %d was stored, though %+v is at %d", m, putID, w.model[offset], offset)
			}
		}
		w.model[offsets[i]] = logged{m, putID, time.UnixMilli(w.windowIndex.log.fingerprintAt(offsets[i]).storeTime)}
	}
}

func (w *walk) send() {
	topic, p := pick(w, "A", "A", "B", "C"), try{}
	if w.random.IntN(4) == 0 {
		p.messages = []message{w.message(topic, true)}
	} else {
		for range pick(w, 1, 1, 4) {
			p.messages = append(p.messages, w.message(topic, false))
		}
	}
	if w.random.IntN(2) == 0 {
		p.id = 1 + w.random.Uint64N(1<<59)
	}
	again := try{p.messages, p.id, w.now}
	switch fate := w.random.IntN(4); {
	case p.id == 0 || fate == 0:
		w.play(p)
	case fate == 1: // the first try stalls, and arrives after the second
		w.play(again)
		w.tries = append(w.tries, p)
	case fate == 2: // the first try is lost
		w.tries = append(w.tries, again)
	default: // its answer is lost
		w.play(p)
		w.tries = append(w.tries, again)
	}
}

// sendAgain plays a try that is outstanding.
func (w *walk) sendAgain() {
	if len(w.tries) > 0 {
		i := w.random.IntN(len(w.tries))
		p := w.tries[i]
		w.tries = slices.Delete(w.tries, i, i+1)
		w.play(p)
	}
}

// truncate removes the end of the log, also from within a batch. The filter learns of it unless its node is down.
func (w *walk) truncate(down bool) {
	offsets := slices.Sorted(maps.Keys(w.model))
	if len(offsets) == 0 {
		return
	}
	to := pick(w, offsets[max(len(offsets)-30, 0):]...)
	w.must(w.log.Truncate(to))
	maps.DeleteFunc(w.model, func(offset int64, _ logged) bool { return offset >= to })
	if !down {
		w.Truncated(to)
		w.BeginEpoch(w.log.End())
	}
}

// replicate writes messages of another master.
func (w *walk) replicate() {
	for range w.random.IntN(40) {
		m := w.message(pick(w, "A", "B", "C"), false)
		offset := w.write(m.draft())
		w.model[offset] = logged{m, 0, time.UnixMilli(w.windowIndex.log.fingerprintAt(offset).storeTime)}
	}
}

// damage cuts a file of the window short, or removes one.
func (w *walk) damage() {
	files := w.windowIndex.files
	if numbers, _ := files.list(); len(numbers) > 0 && w.random.IntN(2) == 0 {
		w.must(w.fs.Remove(files.pathOf(pick(w, numbers...))))
	} else if len(numbers) > 0 {
		f, err := w.fs.OpenFile(files.pathOf(pick(w, numbers...)), os.O_RDWR, 0)
		w.must(err)
		w.must(f.Truncate(w.random.Int64N(30)))
		w.must(f.Close())
	}
}

func (w *walk) restart() {
	w.crashes++
	if w.random.IntN(2) == 0 {
		w.stop()
	}
	if w.random.IntN(3) == 0 {
		w.truncate(true)
		w.replicate()
	}
	if w.random.IntN(4) == 0 {
		w.damage()
	}
	w.open()
}

func (w *walk) step() {
	w.now = w.now.Add(time.Duration(1+w.random.IntN(300)) * time.Millisecond)
	switch n := w.random.IntN(100); {
	case n < 50:
		w.send()
	case n < 80:
		w.sendAgain()
	case n < 88:
		w.followLog(n < 84)
	case n < 91:
		w.truncate(false)
	case n < 93:
		w.replicate()
	case n < 96:
		w.restart()
	case n < 98:
		windows := map[string]time.Duration{}
		for _, topic := range pick(w, nil, []string{"A"}, []string{"A", "B"}, []string{"A", "B"}) {
			windows[topic] = pick(w, time.Second, 5*time.Second, time.Minute)
		}
		w.windows = &Windows{ByTopic: windows}
	case w.hostile:
		w.now = w.now.Add(pick(w, -24*time.Hour, -time.Minute, -2*time.Second, time.Minute, 24*time.Hour))
	}
}

// TestTheFilterAgreesWithAPlainMap holds that no distinct message is ever dropped, and that each repeat is, unless
// hashes collide, clocks jump, or the filter says that it is still building a window.
func TestTheFilterAgreesWithAPlainMap(t *testing.T) {
	testmark.Sequential(t)
	t.Parallel()
	seeds, total := uint64(60), map[bool]*walk{false: {}, true: {}}
	if testing.Short() {
		seeds = 12
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := &walk{random: rand.New(rand.NewPCG(seed, 36)), model: map[int64]logged{}, hostile: seed%2 == 1}
			w.rig = newRig(t, memfs.New(), "data", 16<<10, map[string]time.Duration{"A": 5 * time.Second})
			if w.hostile {
				bits := pick(w, uint64(0), 3<<62, 15<<60)
				w.tune = func(f *Filter) {
					f.windowIndex.hash = func(b []byte) uint64 { return xxhash.Sum64(b)&bits | 1<<40 }
					f.putIDs.hash = func(id uint64) uint64 { return id<<60&bits | 1<<40 }
				}
				w.tune(w.Filter)
			}
			for range 500 {
				w.step()
			}
			sum := total[w.hostile]
			sum.dropped, sum.missed, sum.crashes = sum.dropped+w.dropped, sum.missed+w.missed, sum.crashes+w.crashes
		})
	}
	for hostile, sum := range total {
		t.Logf("hostile %t: %d repeats dropped, %d missed, %d restarts", hostile, sum.dropped, sum.missed, sum.crashes)
		if sum.dropped < 300 || sum.crashes < 30 || hostile && sum.missed == 0 {
			t.Error("the walks show too little")
		}
	}
}
