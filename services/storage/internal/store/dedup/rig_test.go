package dedup

import (
	"strconv"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
)

// rig is a filter on a real log, with a clock that the test moves.
type rig struct {
	*Filter
	t       testing.TB
	fs      vfs.FS
	root    string
	log     *commitlog.Log
	now     time.Time
	windows *Windows
	memory  int64
	tune    func(*Filter) // called after each Open
	check   PutCheck
}

func newRig(t testing.TB, fs vfs.FS, root string, fileSize int64, windows map[string]time.Duration) *rig {
	t.Helper()
	r := &rig{
		t: t, fs: fs, root: root, now: time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC), windows: &Windows{ByTopic: windows},
		memory: 384 << 20, tune: func(*Filter) {},
	}
	var err error
	r.log, _, err = commitlog.Open(fs, root, commitlog.Options{FileSize: fileSize, BootID: "b"})
	r.must(err)
	r.open()
	t.Cleanup(func() { r.Close(); _ = r.log.Close(true) })
	return r
}

func (r *rig) must(err error) {
	if err != nil {
		r.t.Helper()
		r.t.Fatal(err)
	}
}

// open starts a new filter, as after a crash.
func (r *rig) open() {
	r.t.Helper()
	if r.Filter != nil {
		r.Close()
	}
	var err error
	r.Filter, err = Open(r.fs, r.root, r.log, Options{
		Windows: func() *Windows { return r.windows }, MaxMemory: r.memory, DispatchedOffset: r.log.End,
		IsInConsumeQueue: func(v *record.View) bool { return string(v.Topic) != "forged" }, Now: func() time.Time { return r.now },
	})
	r.must(err)
	r.tune(r.Filter)
	r.BeginEpoch(r.log.FirstOffset())
}

// stop reads the whole log, and saves.
func (r *rig) stop() {
	for r.followLog(false) {
	}
	r.followLog(true)
}

// message is a send. Equal values are the same message.
type message struct {
	topic, id, body, tag, key string
	level                     int
	half                      bool
}

// draft returns the record of a send, as the store makes it.
func (m message) draft() *record.Draft {
	d := &record.Draft{Topic: m.topic, Body: []byte(m.body)}
	set := func(name, value string) {
		if value != "" {
			d.Properties = record.AppendProperty(d.Properties, name, value)
		}
	}
	set(record.PropertyUniqueKey, m.id)
	set(record.PropertyTags, m.tag)
	set(rocketmq.PropertyDedupKey, m.key)
	if m.half {
		d.Topic = rocketmq.TopicTransactionHalf
		set("PGROUP", "group")
	} else if m.level > 0 {
		d.Topic, d.QueueID = rocketmq.TopicSchedule, int32(m.level-1)
		set(record.PropertyDelay, strconv.Itoa(m.level))
	}
	if d.Topic != m.topic {
		set("REAL_TOPIC", m.topic)
	}
	return d
}

// try is one try of a put.
type try struct {
	messages []message
	id       uint64    // of the first message; 0: none
	began    time.Time // of the first try; zero: this is it
}

// put does what the store does. It returns the log offset of each message, and which of them were stored now.
func (r *rig) put(p try) (offsets []int64, stored []bool) {
	c, topic := &r.check, p.messages[0].topic
	c.Put = Put{Topic: topic, Window: r.WindowLength(topic), HasPutIDs: p.id != 0, Now: r.now}
	if !p.began.IsZero() {
		c.FirstTryTime = EarliestFirstTryTime(r.now.UnixMilli(), p.began.UnixMilli(), r.now.Sub(p.began).Milliseconds())
	}
	var records, fresh [][]byte
	for i, m := range p.messages {
		d := m.draft()
		if p.id != 0 {
			d.SetPutID(p.id+uint64(i), c.FirstTryTime != 0)
		}
		records = append(records, record.Append(nil, d, true))
	}
	r.must(r.ScanLogFor(r.t.Context(), c))
	var g PutGroup
	g.AddPut(c)
	r.LockGroup(&g)
	defer r.UnlockGroup(&g)
	if !r.FindDuplicates(c, records) {
		r.t.Fatal("Prepare has left too much to read")
	}
	for i, rec := range records {
		if stored = append(stored, c.MustStore(i)); stored[i] {
			fresh = append(fresh, rec)
		}
	}
	var a commitlog.Appended
	if len(fresh) > 0 {
		var err error
		a, err = r.log.Append(&commitlog.Batch{Records: fresh, Now: r.now})
		r.must(err)
	}
	r.IndexStored(c, fresh)
	for i, rec := range records {
		switch {
		case stored[i]:
			offsets, a.Offset = append(offsets, a.Offset), a.Offset+int64(len(rec))
		case c.Duplicates[i].FirstCopy != nil:
			offsets = append(offsets, c.Duplicates[i].FirstCopy.Offset)
		default:
			offsets = append(offsets, offsets[c.Duplicates[i].FirstCopyNumberInBatch-1])
		}
	}
	return offsets, stored
}

// stores puts one message without a put id, and reports whether it was stored.
func (r *rig) stores(m message) bool {
	_, stored := r.put(try{messages: []message{m}})
	return stored[0]
}

// write appends a record past the filter, as replication does.
func (r *rig) write(d *record.Draft) int64 {
	a, err := r.log.Append(&commitlog.Batch{Records: [][]byte{record.Append(nil, d, false)}, Now: r.now})
	r.must(err)
	return a.Offset
}

func numbered(n int) message { return message{topic: "T", id: strconv.Itoa(n), body: "x"} }
