package coordinator

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

const listenerAttempts = 3

// story is the truth about a message in TestListeners.
type story struct {
	fails, crashes bool
	failures       int
	consumed, dead bool
	busy           *listener // is working on it
}

// listener is a push consumer with its proxy. It works on one message of each batch at a time in an ordered group, and
// on four of all in any other.
type listener struct {
	id      string
	caller  uint64
	batches [][]message
	journal []*configsyncv1.Settlement // what its proxy has reported about ordered queues
	kept    []int64                    // the version of each
	back    time.Time                  // it is down until then
}

// listeners is a walk in steps of a second. Its members are slow, fail and crash, answers get lost, and the master
// changes by plan and by crashes.
type listeners struct {
	*rig
	*rand.Rand
	ordered bool
	gentle  bool // only planned changes, and in an ordered group crashes of the master
	stories map[int32][]*story
	members [2]listener
	serial  int
}

func TestListeners(t *testing.T) {
	walks := uint64(60)
	if testing.Short() {
		walks = 8
	} else if os.Getenv("TANDEM_SOAK") != "" {
		walks = 10_000
	}
	for seed := range walks {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			simulate(t, func(r *rig) {
				w := &listeners{
					rig: r, Rand: rand.New(rand.NewPCG(seed, 2)), ordered: seed%2 == 0, gentle: seed%4 < 2,
					stories: map[int32][]*story{},
				}
				for i := range w.members {
					w.replace(&w.members[i], 0)
				}
				for step := 0; step < 150 || !w.finished(); step++ {
					w.check(step < 5000, "STUCK: %v", w.describe())
					w.step(step < 150)
				}
			})
		})
	}
}

func (w *listeners) story(m message) *story { return w.stories[m.QueueID][m.QueueOffset] }

func (w *listeners) finished() bool {
	for _, all := range w.stories {
		if slices.ContainsFunc(all, func(s *story) bool { return !s.consumed && !s.dead }) {
			return false
		}
	}
	return !slices.ContainsFunc(w.describe().GetQueues(),
		func(q *configsyncv1.GroupQueue) bool { return q.GetFloor() < q.GetEnd() })
}

// replace ends a member without a word. Its proxy lives on.
func (w *listeners) replace(l *listener, down time.Duration) {
	for _, m := range slices.Concat(l.batches...) {
		if s := w.story(m); s.busy == l {
			s.busy = nil
		}
	}
	w.serial++
	if l.caller == 0 {
		l.caller = uint64(w.serial)
	}
	l.id, l.batches, l.back = fmt.Sprint("m", w.serial), nil, time.Now().Add(down)
}

func (w *listeners) step(troubled bool) {
	older := w.c.snapshotFile.Latest().Data
	pass(time.Second)
	if troubled && w.IntN(2) == 0 {
		id := w.Int32N(2)
		for range 1 + w.IntN(3) {
			w.stories[id] = append(w.stories[id], &story{fails: w.IntN(15) == 0, crashes: !w.gentle && w.IntN(60) == 0})
			w.put("T", id, 1)
		}
	}
	for _, i := range w.Perm(len(w.members)) {
		if l := &w.members[i]; !time.Now().Before(l.back) {
			w.receive(l, troubled)
			w.work(l)
		}
	}
	switch n := w.IntN(100); {
	case !troubled:
	case n < 5:
		w.handOver(time.Duration(w.IntN(3)) * time.Second)
	case n < 9 && (w.ordered || !w.gentle) && older != nil:
		w.restart([][]byte{older, w.c.snapshotFile.Latest().Data}[w.IntN(2)], w.log.ReadableOffset)
	case n < 10 && !w.gentle:
		w.replace(&w.members[w.IntN(len(w.members))], time.Second)
	}
}

// tell is what a proxy does with a report.
func (w *listeners) tell(l *listener, x *configsyncv1.Settlement) {
	resp := w.send(l.caller, 0, x)
	w.check(!w.gentle || len(resp.GetRefused()) == 0, "REFUSED: %v", resp)
	if len(resp.GetOrdered()) > 0 {
		l.journal, l.kept = append(l.journal, x), append(l.kept, resp.GetVersion())
	}
}

func (w *listeners) receive(l *listener, troubled bool) {
	req := push(l.id)
	req.Caller, req.Ordered, req.MaxAttempts, req.MaxMessages = l.caller, w.ordered, listenerAttempts, 1+w.Int32N(8)
	got, err := w.tryLease(w.t.Context(), req)
	if e := errdefs.As(err); e != nil && e.Reason == errReplay.Reason {
		version, _ := strconv.ParseInt(e.Meta["version"], 10, 64)
		from, _ := slices.BinarySearch(l.kept, version)
		again := l.journal[from:]
		resp := w.send(l.caller, configsyncv1.Replay_REPLAY_COMPLETE, again...)
		for _, i := range resp.GetOrdered() {
			l.journal, l.kept = append(l.journal, again[i]), append(l.kept, resp.GetVersion())
		}
		got, err = w.tryLease(w.t.Context(), req)
	}
	w.must(err)
	lost, batches := troubled && !w.gentle && w.IntN(15) == 0, map[int32][]message{}
	for _, m := range got {
		s := w.story(m)
		if m.action == deadLetter {
			// An attempt that is made alone counts even if its answer is lost, or its member is killed.
			w.check(s.failures >= listenerAttempts || !w.gentle && s.failures > 0, "TOOFEW: %v, %+v", m, s)
			s.dead = true
			w.tell(l, &configsyncv1.Settlement{Handle: m.handle, Outcome: acked})
			continue
		}
		w.check(!w.gentle || !s.consumed && s.busy == nil, "TWICE: %v, %+v", m, s)
		x := &configsyncv1.Settlement{Handle: m.handle, Outcome: sent, Transit: written}
		if w.ordered {
			x.Terms = req
		}
		w.tell(l, x)
		if !lost {
			w.tell(l, &configsyncv1.Settlement{Handle: m.handle, Outcome: sent, Transit: arrived})
			s.busy, batches[m.QueueID] = l, append(batches[m.QueueID], m)
		}
	}
	for id := range int32(2) {
		if batches[id] != nil {
			l.batches = append(l.batches, batches[id])
		}
	}
}

func (w *listeners) work(l *listener) {
	for i := range min(len(l.batches), 4) {
		m := l.batches[i][0]
		s := w.story(m)
		if !s.crashes && w.IntN(2) == 0 {
			continue // it takes longer
		}
		for _, before := range w.stories[m.QueueID][:m.QueueOffset] {
			w.check(!w.ordered || before.consumed || before.dead, "ORDER: %v, after %+v", m, before)
		}
		if s.crashes {
			s.failures++
			w.replace(l, time.Second)
			return
		}
		x := &configsyncv1.Settlement{Handle: m.handle, Outcome: acked}
		s.busy, l.batches[i] = nil, l.batches[i][1:]
		if !s.fails {
			s.consumed = true
			w.tell(l, x)
			continue
		}
		s.failures++
		x.Outcome, x.Invisible = later, durationpb.New(2*time.Second)
		w.tell(l, x)
		for ; w.ordered && len(l.batches[i]) > 0; l.batches[i] = l.batches[i][1:] { // it must not pass that message
			rest := l.batches[i][0]
			w.story(rest).busy = nil
			w.tell(l, &configsyncv1.Settlement{Handle: rest.handle, Outcome: later})
		}
	}
	l.batches = slices.DeleteFunc(l.batches, func(b []message) bool { return len(b) == 0 })
}
