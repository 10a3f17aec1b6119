package catalogue

import (
	"bytes"
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/bucket/buckettest"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/parents"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

const (
	folder = "/s/tandem/archive"
	year   = 365 * 24 * time.Hour
)

var _ store.Archive = (*Catalogue)(nil)

// pass lets simulated time go by.
func pass(d time.Duration) { <-time.After(d) }

// message is a record of the model's log.
type message struct {
	queueKey
	at, offset, time int64
	size             int
	gone             bool
}

// slow is a bucket whose reads take time.
type slow struct {
	*buckettest.Bucket
	delay atomic.Int64
}

func (s *slow) Get(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	if d := time.Duration(s.delay.Load()); d > 0 {
		backoff.Sleep(ctx, d)
	}
	return s.Bucket.Get(ctx, key, offset, length)
}

// world is a node, its log and its archive. Only the test's goroutine changes it, and holds mu for what the node shows.
type world struct {
	t                  testing.TB
	bucket             *slow
	objects            *remote.Archive
	fs                 vfs.FS
	folder             string
	url, formerURL     string
	fileSize           int64
	partSize, pageSize int
	room               int64 // for blocks; 0 leaves the default
	parents            []SourceArchive
	parentFails        atomic.Bool
	sourcesDelay       atomic.Int64 // It is the time that the search for the archives takes.
	*Catalogue
	stop func()

	log        []byte
	packed     int64
	mu         sync.Mutex
	first      int64
	history    epochs.History
	messages   map[queueKey][]*message // includes the messages of deleted topics
	had        archive.Range
	record     archive.Expired
	recordTime int64
}

func newWorld(t testing.TB, fileSize int64, partSize int) *world {
	w := &world{
		t: t, bucket: &slow{Bucket: buckettest.New()}, fs: memfs.New(), fileSize: fileSize, partSize: partSize,
		folder: folder, pageSize: 600, stop: func() {}, history: epochs.History{{Epoch: 1, ID: 1}},
		messages: map[queueKey][]*message{}, url: "here",
	}
	w.objects = remote.New(w.bucket, remote.Log{ID: 1})
	t.Cleanup(func() { w.stop() })
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// node is the world as a Node.
type node struct{ w *world }

func (n node) FileSize() int64             { return n.w.fileSize }
func (n node) EpochID() uint64             { return n.History().Last().ID }
func (n node) First() (first int64)        { n.w.change(func() { first = n.w.first }); return first }
func (n node) History() (h epochs.History) { n.w.change(func() { h = n.w.history }); return h }

func (n node) QueueFirst(topic string, id int32, offset int64) (first int64, _ error) {
	n.w.change(func() {
		for _, m := range slices.Backward(n.w.present(queueKey{topic, id})) {
			if m.at < offset {
				first = m.offset + 1
				return
			}
		}
	})
	return first, nil
}

// present returns the messages of a queue since it last began at 0.
func (w *world) present(q queueKey) []*message {
	all := w.messages[q]
	if len(all) == 0 {
		return nil
	}
	return all[len(all)-1-int(all[len(all)-1].offset):]
}

// launch stops the catalogue, and runs another one on the same folder.
func (w *world) launch() {
	w.stop()
	c, err := New(Options{
		FS: w.fs, PageFolder: w.folder, URL: w.url, FormerURL: w.formerURL, Node: node{w},
		Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{},
		Sources: func(ctx context.Context, id uint64) ([]SourceArchive, error) {
			if d := time.Duration(w.sourcesDelay.Load()); d > 0 && !backoff.Sleep(ctx, d) {
				return nil, ctx.Err()
			}
			if w.parentFails.Load() {
				return nil, parents.ErrFails
			}
			w.mu.Lock()
			defer w.mu.Unlock()
			own := SourceArchive{Range: archive.Range{To: archive.End}, LogIdentity: remote.Log{ID: id}, Archive: w.objects}
			for _, p := range w.parents {
				own.From = p.To
			}
			return append(slices.Clone(w.parents), own), nil
		},
		ArchivedRange: func() (had archive.Range) { w.change(func() { had = w.had }); return had },
	})
	w.must(err)
	if c.pageSize = w.pageSize; w.room > 0 {
		c.blockCache.maxBytes = w.room
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = c.Run(ctx) })
	w.Catalogue, w.stop = c, func() { cancel(); running.Wait() }
}

func (w *world) start() *world {
	w.launch()
	synctest.Wait()
	return w
}

func (w *world) end() int64 { return int64(len(w.log)) }

// endFile fills the last file with a blank record.
func (w *world) endFile() {
	if rest := -w.end() & (w.fileSize - 1); rest > 0 {
		end := w.end() + rest
		w.log = record.AppendBlank(w.log, int32(rest))
		w.log = append(w.log, make([]byte, end-w.end())...)
	}
}

// put appends a message. With again, its queue begins again at 0.
func (w *world) put(q queueKey, size int, again bool) *message {
	host := netip.MustParseAddrPort("127.0.0.1:1")
	data := record.Append(nil,
		&record.Draft{Topic: q.topic, QueueID: q.id, Body: make([]byte, size), BornHost: host, StoreHost: host}, false)
	if w.end()%w.fileSize+int64(len(data)+record.BlankSize) > w.fileSize {
		w.endFile()
	}
	m := &message{queueKey: q, at: w.end(), time: time.Now().UnixMilli() + w.end()/200, size: len(data)}
	if !again {
		m.offset = int64(len(w.present(q)))
	}
	record.Stamp(data, m.offset, m.at, m.time)
	w.log = append(w.log, data...)
	w.change(func() { w.messages[q] = append(w.messages[q], m) })
	return m
}

// fill puts messages into queues in turn until some files are full, and archives them.
func (w *world) fill(files int64, size int, queues ...queueKey) {
	for i, end := 0, w.end()+files*w.fileSize; w.end()+int64(size)+200 < end; i++ {
		w.put(queues[i%len(queues)], size, false)
	}
	w.endFile()
	w.pack(w.packed, w.end())
}

func (w *world) bytesOf(m *message) []byte { return w.log[m.at : m.at+int64(m.size)] }

// names divides a range of the log by files and epochs.
func (w *world) names(kind archive.Kind, from, to int64) (names []archive.Name) {
	for from < to {
		n := archive.Name{Kind: kind, Time: time.Now().UnixMilli()}
		n.From, n.To = from, min(to, from-from%w.fileSize+w.fileSize)
		for _, e := range w.history {
			if e.Start > from {
				n.To = min(n.To, e.Start)
				break
			}
			n.Epoch = e.Key()
		}
		names, from = append(names, n), n.To
	}
	return names
}

// pack archives a range. Each first letter of a topic has packs of its own, which are kept for years.
func (w *world) pack(from, to int64) {
	for _, n := range w.names(archive.KindIndex, from, to) {
		index, err := object.Packer{
			PartSize: w.partSize, Retention: func(topic string) int64 { return year.Milliseconds() * int64(topic[0]) },
			Emit:    func(o object.Object) error { return w.bucket.Put(w.t.Context(), w.objects.Key(o.Name), o.Data) },
			Buffers: new(object.Buffers),
		}.Pack(n, bytes.NewReader(w.log[n.From:]))
		w.must(err)
		w.write(n, index.Encode())
	}
	w.packed = to
}

func (w *world) write(n archive.Name, body []byte) {
	_, _, err := w.objects.Write(w.t.Context(), n, body)
	w.must(err)
}

// lose records a gap up to the end of the log.
func (w *world) lose() {
	for _, n := range w.names(archive.KindGap, w.packed, w.end()) {
		w.write(n, nil)
	}
	w.each(func(m *message) { m.gone = m.gone || m.at >= w.packed })
	w.packed = w.end()
}

func (w *world) each(f func(*message)) {
	for _, all := range w.messages {
		for _, m := range all {
			f(m)
		}
	}
}

// remove removes the local files below an offset as retention does, which asks the catalogue first.
func (w *world) remove(offset int64) *world {
	w.t.Helper()
	if got := w.AwaitIndexed(offset); got != offset {
		w.t.Fatalf("the catalogue reaches %d of %d: %v", got, offset, w.failures)
	}
	w.change(func() { w.first = offset })
	return w
}

func (w *world) list(kind archive.Kind) (names []archive.Name) {
	w.must(w.objects.List(w.t.Context(), kind, remote.Everything, func(n archive.Name, _ int64) bool {
		names = append(names, n)
		return true
	}))
	return names
}

// packsOf returns the packs of a topic in the file with an offset.
func (w *world) packsOf(topic string, offset int64) (names []archive.Name) {
	for _, n := range w.list(archive.KindIndex) {
		if n.From/w.fileSize == offset/w.fileSize {
			index, err := w.objects.ReadIndex(w.t.Context(), n)
			w.must(err)
			for _, p := range index.Packs() {
				if _, has := p.Topics[topic]; has {
					names = append(names, p.Name)
				}
			}
		}
	}
	return names
}

func (w *world) delete(names ...archive.Name) {
	for _, n := range names {
		w.must(w.objects.Delete(w.t.Context(), n))
	}
}

// expire deletes objects under a mark that is a day old.
func (w *world) expire(names []archive.Name) {
	marked := time.Now().Add(-25 * time.Hour).UnixMilli()
	w.write(archive.Name{Kind: archive.KindMark, Epoch: w.history.Last().Key(), Time: marked}, object.EncodeMark(names))
	w.record.AddDeleted(names)
	w.writeRecord()
	w.delete(names...)
}

// expireTopics records that the topics' messages have expired so far.
func (w *world) expireTopics(topics ...string) {
	for _, topic := range topics {
		until := time.Now().Add(time.Hour).UnixMilli()
		w.record.AddPack(archive.Pack{Topics: map[string]int64{topic: 0}, Newest: until}, 0)
	}
	w.writeRecord()
}

func (w *world) writeRecord() {
	w.recordTime++
	n := archive.Name{Kind: archive.KindExpired, Epoch: w.history.Last().Key(), Time: w.recordTime}
	w.write(n, object.EncodeExpired(w.record))
}

// point says that all bytes below an offset have been in segments or gaps.
func (w *world) point(first int64) {
	r := archive.Range{From: first, To: first}
	w.write(archive.Name{Kind: archive.KindPoint, Range: r, Epoch: w.history.Last().Key(), Time: time.Now().UnixMilli()}, nil)
}

// flip damages an object, and returns the function that puts it back.
func (w *world) flip(n archive.Name) (restore func()) {
	key := w.objects.Key(n)
	data, err := w.bucket.Bucket.Get(w.t.Context(), key, 0, bucket.All)
	w.must(err)
	bad := slices.Clone(data)
	bad[len(bad)/2] ^= 1
	w.must(w.bucket.Put(w.t.Context(), key, bad))
	return func() { w.must(w.bucket.Put(w.t.Context(), key, data)) }
}

func (w *world) read(q queueKey, offset int64) (store.Archived, error) {
	return w.Read(w.t.Context(), q.topic, q.id, offset)
}

// archived returns the messages of a queue that only the archive has.
func (w *world) archived(q queueKey) []*message {
	return slices.DeleteFunc(slices.Clone(w.present(q)), func(m *message) bool { return m.gone || m.at >= w.first })
}

// verify compares the first offset and all messages of a queue with the model.
func (w *world) verify(q queueKey) {
	w.t.Helper()
	want, first := w.archived(q), store.NotArchived
	if len(want) > 0 {
		first = want[0].offset
	}
	if got, known := w.First(q.topic, q.id); got != first || !known {
		w.t.Fatalf("%v begins at %d (%t), want %d", q, got, known, first)
	}
	local, _ := node{w}.QueueFirst(q.topic, q.id, w.first)
	for offset := int64(0); offset < local; {
		got, err := w.read(q, offset)
		w.must(err)
		if got.First >= local {
			break
		}
		for i, data := range got.Records {
			if len(want) == 0 || want[0].offset != got.First+int64(i) || !bytes.Equal(data, w.bytesOf(want[0])) {
				w.t.Fatalf("%v has another message at %d, and %d are left", q, got.First+int64(i), len(want))
			}
			want = want[1:]
		}
		offset = got.First + int64(len(got.Records))
	}
	if len(want) > 0 {
		w.t.Fatalf("%v lacks %d messages from %d on", q, len(want), want[0].offset)
	}
}
