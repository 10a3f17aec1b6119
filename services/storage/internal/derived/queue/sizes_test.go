package queue

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/summary"
)

// sizedLog is a set of queues, and a plain model of the log from which they are built.
type sizedLog struct {
	*Set
	t          *testing.T
	fs         *memfs.FS
	units      map[string][]Unit // by topic, from queue offset 0 on
	start, end int64
}

func newSizedLog(t *testing.T) *sizedLog {
	l := &sizedLog{t: t, fs: newFS(t), units: map[string][]Unit{}}
	l.reopen()
	return l
}

func (l *sizedLog) reopen() {
	l.Set = open(l.t, l.fs, Options{FileSize: 5000 * UnitSize})
	_, err := l.Resume(l.start, l.end)
	testkit.Must(l.t, errors.Join(err, l.Commit(l.end, 0), l.Settle(true)))
}

func (l *sizedLog) restart() {
	testkit.Must(l.t, l.Close())
	l.reopen()
}

func (l *sizedLog) send(topic string, n int, size func(i int) int32) {
	for i := range n {
		u := Unit{LogOffset: l.end, Size: size(i)}
		_, err := l.Gather([]byte(topic), 0, int64(len(l.units[topic])), u.LogOffset, u.Size, 0)
		l.units[topic], l.end = append(l.units[topic], u), u.End()
		if err == nil && (i%37 == 0 || i == n-1) {
			err = l.Commit(l.end, 0)
		}
		testkit.Must(l.t, err)
	}
}

// boundary returns the start of a topic's message that lies at a fraction of those in the log.
func (l *sizedLog) boundary(topic string, fraction float64) int64 {
	kept := slices.DeleteFunc(slices.Clone(l.units[topic]), func(u Unit) bool { return u.LogOffset < l.start })
	if len(kept) == 0 {
		return l.end
	}
	return kept[int(fraction*float64(len(kept)))].LogOffset
}

func (l *sizedLog) removeBefore(offset int64) {
	l.start = offset
	testkit.Must(l.t, errors.Join(l.DropBefore(func() int64 { return offset }), l.Flush()))
}

func (l *sizedLog) removeFrom(offset int64) {
	l.end = offset
	testkit.Must(l.t, l.Truncate(offset))
	for topic, units := range l.units {
		l.units[topic] = slices.DeleteFunc(units, func(u Unit) bool { return u.LogOffset >= offset })
	}
}

// check compares the sizes with the model. With a context that has ended, it shows that no unit had to be read.
func (l *sizedLog) check(ctx context.Context, when string) {
	l.t.Helper()
	got := map[string]TopicSize{}
	for _, size := range l.TopicSizes(ctx, "") {
		got[size.Topic] = size
	}
	for topic, units := range l.units {
		var bytes, messages int64
		for _, u := range units {
			if u.LogOffset >= l.start {
				bytes, messages = bytes+int64(u.Size), messages+1
			}
		}
		if g := got[topic]; g.Incomplete || g.Messages != messages || max(g.Bytes-bytes, bytes-g.Bytes) > bytes/16 {
			l.t.Fatalf("%s: got %+v; %s has %d bytes in %d messages", when, g, topic, bytes, messages)
		}
	}
}

func ended() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// rarelyLarge has nearly all its bytes in one message of 5,000, which a sample would miss.
func rarelyLarge(i int) int32 {
	if i%5000 == 1234 {
		return 4 << 20
	}
	return 100
}

func each(size int32) func(int) int32 { return func(int) int32 { return size } }

func TestSizesFollowAPlainModel(t *testing.T) {
	testmark.Sequential(t)
	for seed := range uint64(4) {
		l, r := newSizedLog(t), rand.New(rand.NewPCG(seed, 0))
		topics := []string{"a", "b"}
		sizes := []func(int) int32{rarelyLarge, each(100), each(1 << 20), func(int) int32 { return 100 << r.IntN(14) }}
		for range 60 {
			switch topic := topics[r.IntN(2)]; r.IntN(8) {
			case 0, 1:
				l.removeBefore(l.boundary(topic, r.Float64()/2))
			case 2:
				l.removeFrom(l.boundary(topic, 0.5+r.Float64()/2))
			case 3:
				l.restart()
			default:
				l.send(topic, 1+r.IntN(8000), sizes[r.IntN(len(sizes))])
			}
			l.check(t.Context(), "after a step")
		}
		testkit.Must(t, l.Close())
	}
}

func TestTheUsualSizesNeedNoRead(t *testing.T) {
	l := newSizedLog(t)
	l.send("a", 200_000, rarelyLarge)
	l.check(ended(), "after sends")
	l.restart()
	l.check(ended(), "after a restart")
	l.removeBefore(l.boundary("a", 0.1003))
	l.check(ended(), "after retention")
	if n := len(l.Lookup("a", 0).parts.list); n > 200 {
		t.Errorf("the queue has %d parts", n)
	}
	testkit.Must(t, l.Close())
}

func TestAnOutdatedOrBrokenFileOfSizesIsNotBelieved(t *testing.T) {
	const file = "/s/" + summary.SizesFile
	l := newSizedLog(t)
	l.send("a", 5000, each(1000))
	l.restart()
	old, err := durable.ReadFile(l.fs, file)
	testkit.Must(t, err)
	l.removeFrom(l.boundary("a", 0.5))
	l.send("a", 2500, each(100))
	for name, content := range map[string][]byte{"outdated": old, "broken": []byte("rot")} {
		testkit.Must(t, errors.Join(l.Close(),
			durable.WriteFile(l.fs, file, content), durable.WriteFile(l.fs, file+".bak", content)))
		l.reopen()
		if got := l.TopicSizes(ended(), ""); len(got) != 1 || !got[0].Incomplete {
			t.Errorf("%s: got %+v before a unit was read", name, got)
		}
		l.check(t.Context(), name)
	}
	testkit.Must(t, l.Close())
}

// The folder of an older release has no sizes, and a process may end without a stop.
func TestRunCountsAndSavesTheSizes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newSizedLog(t)
		l.send("a", 30_000, rarelyLarge)
		testkit.Must(t, l.Flush())
		l.reopen()
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- l.Run(ctx) }()
		synctest.Sleep(DefaultFlushInterval + time.Second)
		l.check(ended(), "after the first interval")
		synctest.Sleep(sizesInterval)
		stop()
		testkit.Must(t, <-done)
		l.reopen()
		l.check(ended(), "after a crash")
	})
}

func TestTopicSizesAddUpQueuesAndLeaveOutCopies(t *testing.T) {
	s := open(t, newFS(t), Options{FileSize: 100})
	for i, q := range []Start{{"shop-a", 0, 0}, {"shop-a", 1, 0}, {"shop-a", 1, 1}, {"other", 0, 0}, {"%LMQ%x", 0, 0}} {
		testkit.Must(t, s.Append([]byte(q.Topic), q.ID, q.Offset, Unit{LogOffset: int64(1000 * i), Size: 200}))
	}
	shop, other := TopicSize{Topic: "shop-a", Bytes: 600, Messages: 3}, TopicSize{Topic: "other", Bytes: 200, Messages: 1}
	for prefix, want := range map[string][]TopicSize{"": {other, shop}, "shop-": {shop}, "x": nil} {
		if got := s.TopicSizes(t.Context(), prefix); !slices.Equal(got, want) {
			t.Errorf("prefix %q: got %+v, want %+v", prefix, got, want)
		}
	}
	testkit.Must(t, s.Close())
}

func TestFormatOfSizes(t *testing.T) {
	page, err := os.ReadFile("FORMAT.md")
	testkit.Must(t, err)
	text := regexp.MustCompile("(?s)```\n(sizes 1\n.*?)```").FindSubmatch(page)[1]
	got, err := summary.DecodeSizes(text)
	want := []summary.Part{{From: 4, To: 1028, Bytes: 147456, LogEnd: 148480}, {From: 1028, To: 1030, Bytes: 600, LogEnd: 149080}}
	if err != nil || len(got) != 1 || got[0].Topic != "TopicTest" || !slices.Equal(got[0].Parts, want) ||
		string(summary.EncodeSizes(got)) != string(text) {
		t.Errorf("got %+v, %v", got, err)
	}
	for _, lines := range []string{"1 2 3 4\n", "queue x T\n", "queue 0 T\n2 2 3 4\n", "queue 0 T\n1 5 3 4\n4 6 1 9\n"} {
		if _, err := summary.DecodeSizes([]byte("sizes 1\n" + lines)); !errors.Is(err, summary.ErrFormat) {
			t.Errorf("%q: %v", lines, err)
		}
	}
}
