package remote

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/bucket/buckettest"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

var (
	epoch   = epochs.Key{Number: 1, ID: 7}
	history = epochs.History{epoch.EntryAt(0)}
)

type rig struct {
	*Archive
	t *testing.T
	b *buckettest.Bucket
}

// newRig has an archive of so many files of 10 bytes, each with a tail, a segment, and a point for the last two files.
func newRig(t *testing.T, files int64) rig {
	b := buckettest.New()
	r := rig{New(b, Log{"c", "a", 7}), t, b}
	r.write(archive.KindEpoch, 0, 0, object.EncodeHistory(history))
	for at := int64(0); at < 10*files; at += 10 {
		r.write(archive.KindTail, at, at+10, make([]byte, 10))
		r.write(archive.KindPoint, max(at-10, 0), at+10, nil)
		index := archive.Name{Kind: archive.KindIndex, Range: archive.Range{From: at, To: at + 10}, Epoch: epoch}
		if _, err := r.WriteSegment(t.Context(), index, bytes.NewReader(make([]byte, 10)), nil, new(object.Buffers)); err != nil {
			t.Fatal(err)
		}
	}
	return r
}

func (r rig) write(kind archive.Kind, from, to int64, body []byte) archive.Name {
	n := archive.Name{Kind: kind, Range: archive.Range{From: from, To: to}, Epoch: epoch, Time: to}
	n, _, err := r.Write(r.t.Context(), n, body)
	if err != nil {
		r.t.Fatal(err)
	}
	return n
}

// ends describes a listing by the kinds and the ends of its objects.
func ends(l Listing, err error) string {
	var text []string
	for _, n := range l.Names {
		text = append(text, fmt.Sprint(n.Kind, n.To))
	}
	return fmt.Sprint(text, err)
}

func TestANodeListsOnlyWhatItsLogNeeds(t *testing.T) {
	r := newRig(t, 100)
	r.write(archive.KindTail, 1000, 1003, []byte("abc"))
	log := archive.Log{History: history, First: 900, Readable: 1003, FileSize: 10}
	l, err := r.ForNode(t.Context(), log, true)
	const want = "[epoch0 point1000 index990 index1000 pack990 pack1000 tail1003] <nil>"
	if got := ends(l, err); got != want || len(l.Uploads(log, 1003)) != 0 || !l.MayRemove(log, 1000) {
		t.Errorf("a master lists %s, and would upload %v", got, l.Uploads(log, 1003))
	}
	if lists, gets := r.b.Requests(buckettest.List), r.b.Requests(buckettest.Get); lists != 7 || gets != 2 {
		t.Errorf("%d listings and %d gets", lists, gets)
	}
	log.Readable = 995
	got := ends(r.ForNode(t.Context(), log, false))
	if want := "[epoch0 point1000 point990 index980 index990 index1000 pack980 pack990 pack1000] <nil>"; got != want {
		t.Errorf("a slave that lags lists %s", got)
	}
	if gets := r.b.Requests(buckettest.Get); gets != 3 {
		t.Errorf("known indexes are read again: %d gets", gets)
	}
}

func TestExpiryListsOneStretchOfSegments(t *testing.T) {
	r := newRig(t, 3)
	pin := r.write(archive.KindPin, 0, 5, nil)
	mark := r.write(archive.KindMark, 0, 0, object.EncodeMark([]archive.Name{pin}))
	r.b.Put(t.Context(), r.prefix+"tail/notes.txt", nil)
	l, err := r.ForExpiry(t.Context(), archive.Range{From: 10, To: 20})
	const want = "[mark0 tail10 tail20 tail30 point30 point20 point10 pack20 index20 pin5 epoch0] <nil>"
	if got := ends(l, err); got != want || !slices.Equal(l.Marked[mark], []archive.Name{pin}) || len(l.Packs) != 1 {
		t.Errorf("%s with %+v", got, l)
	}
}

func TestAListingIsCompleteOrFails(t *testing.T) {
	r := newRig(t, 2)
	for fail := 1; ; fail++ {
		n := 0
		r.b.SetFunc(func(buckettest.Op, string) buckettest.Fault {
			if n++; n == fail {
				return buckettest.Failing
			}
			return buckettest.None
		})
		l, err := r.ForRestore(t.Context(), 0, func(archive.Contents) int64 { return 0 })
		if n < fail {
			if plan, _ := l.Restore(history, archive.End); err != nil || len(plan.Pieces) != 2 || len(l.Histories) != 1 {
				t.Errorf("%+v, %v", plan, err)
			}
			break
		} else if !errors.Is(err, bucket.ErrUnavailable) {
			t.Errorf("request %d fails: %v", fail, err)
		}
	}
	r.b.Set(buckettest.FlippedBit)
	l, err := r.ForRestore(t.Context(), 0, func(archive.Contents) int64 { return 0 })
	if err != nil || len(l.Damaged) != 3 || len(l.Packs)+len(l.Histories) != 0 {
		t.Errorf("damaged objects must stay unread: %+v, %v", l, err)
	}
}

// byFolder is a bucket that refuses each listing whose result would depend on the order of folders.
type byFolder struct{ bucket.Bucket }

func (b byFolder) List(ctx context.Context, prefix, after string, each func(string, int64) bool) error {
	if below, _ := b.Folders(ctx, prefix); len(below) > 0 {
		return errors.ErrUnsupported
	}
	return b.Bucket.List(ctx, prefix, after, each)
}

func TestAFailedListingKeepsTheIndexesThatItHasRead(t *testing.T) {
	r, gets := newRig(t, 100), 0
	r.b.SetFunc(func(op buckettest.Op, _ string) buckettest.Fault {
		if op == buckettest.Get {
			if gets++; gets%20 == 0 {
				return buckettest.Failing
			}
		}
		return buckettest.None
	})
	for range 10 {
		if l, _ := r.ForNode(t.Context(), archive.Log{History: history, FileSize: 10}, true); len(l.Packs) == 100 {
			return
		}
	}
	t.Errorf("no listing has ended after %d reads", gets)
}

func TestARepeatedSegmentLeavesOutItsStoredPacks(t *testing.T) {
	r := newRig(t, 0)
	write := r.writers(new(object.Buffers), 1000)["a segment"]
	r.b.Set(buckettest.LostAnswer)
	failed := write(1)
	r.b.Set(buckettest.None)
	if err := write(1); failed == nil || err != nil || r.b.Requests(buckettest.Put) != len(r.b.Objects()) {
		t.Errorf("%v, and then %v, with %d puts", failed, err, r.b.Requests(buckettest.Put))
	}
}

func TestTheLogsOfABucket(t *testing.T) {
	b := buckettest.New()
	want := []Log{{"", "a", 1}, {"c", "a", 1}, {"c", "a", 0xff << 56}, {"c", "a.b/c", 1}, {"c", "a-2", 1}}
	for _, l := range want {
		for i := range 3 {
			b.Put(t.Context(), fmt.Sprint(l.prefix(), "tail/", i), nil)
		}
	}
	for _, key := range []string{
		"README", "c/a/x/v1/tail/1", "c/b/0000000000000001/v2/tail/1", "c/%zz/0000000000000001/v1/a",
	} {
		b.Put(t.Context(), key, nil)
	}
	if got, err := Logs(t.Context(), byFolder{b}, "", ""); !slices.Equal(got, want) || err != nil {
		t.Errorf("%v, %v", got, err)
	}
	if got := want[1].String(); !strings.HasSuffix(got, "c/a/0000000000000001") {
		t.Errorf("a log is written as %s", got)
	}
}

// writers write a stretch of the log that has only one byte value, each in its way.
func (r rig) writers(b *object.Buffers, size int64) map[string]func(value byte) error {
	log := make([]byte, size)
	name := func(kind archive.Kind, value byte) archive.Name {
		for i := range log {
			log[i] = value
		}
		return archive.Name{Kind: kind, Range: archive.Range{To: size}, Epoch: epoch, Time: int64(value)}
	}
	return map[string]func(byte) error{
		"a tail": func(value byte) error {
			_, _, err := r.WriteWith(r.t.Context(), name(archive.KindTail, value), log, b)
			return err
		},
		"a segment": func(value byte) error {
			_, err := r.WriteSegment(r.t.Context(), name(archive.KindIndex, value), bytes.NewReader(log), nil, b)
			return err
		},
	}
}

func TestAPutThatArrivesLateHasItsOwnBytes(t *testing.T) {
	r := newRig(t, 0)
	for what, write := range r.writers(new(object.Buffers), 1000) {
		r.b.Set(buckettest.Late)
		failed := write(1)
		r.b.Set(buckettest.None)
		if err := write(2); failed == nil || err != nil {
			t.Fatalf("%s: %v, and then %v", what, failed, err)
		}
	}
	r.b.Deliver()
	objects := r.b.Objects()
	for key := range objects {
		n, err := archive.Parse(strings.TrimPrefix(key, r.prefix))
		if err == nil {
			_, err = r.Read(t.Context(), n)
		}
		if err != nil {
			t.Errorf("%s: %v", key, err)
		}
	}
	if len(objects) != 6 {
		t.Errorf("there are %d objects, want an epoch, two tails, two packs and an index", len(objects))
	}
}

// discarding is a bucket that keeps nothing.
type discarding struct{ bucket.Bucket }

func (discarding) Put(context.Context, string, []byte) error { return nil }

func TestTheNextUploadTakesNoNewMemory(t *testing.T) {
	const size = 1 << 20
	r := rig{Archive: New(discarding{}, Log{}), t: t}
	for what, write := range r.writers(new(object.Buffers), size) {
		var before, after runtime.MemStats
		err := write(1)
		runtime.ReadMemStats(&before)
		err = errors.Join(err, write(2))
		runtime.ReadMemStats(&after)
		if took := after.TotalAlloc - before.TotalAlloc; err != nil || took > size/4 {
			t.Errorf("%s of %d bytes takes %d new ones: %v", what, size, took, err)
		}
	}
}

func TestOtherProgramsFoldersCostFewRequests(t *testing.T) {
	b, log := buckettest.New(), Log{"c", "a.b", 1}
	b.Put(t.Context(), log.prefix()+"tail/1", nil)
	for i := range maxFolders {
		b.Put(t.Context(), fmt.Sprint("users/", i, "/photo"), nil)
	}
	if _, err := Logs(t.Context(), b, "", ""); !errors.Is(err, errTooManyFolders) {
		t.Errorf("the search for all logs ends with %v", err)
	}
	got, err := Logs(t.Context(), b, "", log.Broker)
	if requests := b.Requests(buckettest.List); err != nil || !slices.Equal(got, []Log{log}) || requests > 8 {
		t.Errorf("%d requests find %v, %v", requests, got, err)
	}
}
