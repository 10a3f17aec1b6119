package dledger

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"path/filepath"
	"testing"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
)

// broker makes the files of a member in memory. The same seed and calls give the same bytes.
type broker struct {
	dice     *rand.Rand
	fileSize int
	log      []byte
	entries  int // the log offset at which they begin; -1: not yet
	first    int // the files before it have expired
	last     EntryPosition
	starts   []int // of the entries
	queues   map[string][]byte
	records  []int // log offsets
	// committed is what its checkpoint says. offsets is the table of consumerOffset.json.
	committed int64
	offsets   string
}

func newBroker(seed uint64, fileSize int) *broker {
	return &broker{
		dice: rand.New(rand.NewPCG(seed, 0)), fileSize: fileSize, entries: -1, last: EntryPosition{1, -1}, committed: -1,
		queues: map[string][]byte{},
	}
}

func (b *broker) closeFile() {
	rest := b.fileSize - len(b.log)%b.fileSize
	if b.entries < 0 {
		b.log = record.AppendBlank(b.log, int32(rest))
	} else {
		b.log = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b.log, magicBlank), uint32(rest))
	}
	b.log = append(b.log, make([]byte, rest-record.BlankSize)...)
}

// toDLedger ends the plain log.
func (b *broker) toDLedger() *broker {
	if len(b.log) > 0 {
		b.closeFile()
	}
	b.entries = len(b.log)
	return b
}

// reserve makes room for a record, writes the header of its entry, and returns the record's offset.
func (b *broker) reserve(size int) int {
	if len(b.log)%b.fileSize+headerSize+size+record.BlankSize > b.fileSize {
		b.closeFile()
	}
	if b.entries >= 0 {
		b.last.Index++
		b.starts = append(b.starts, len(b.log))
		b.log, _ = binary.Append(b.log, binary.BigEndian, struct {
			Magic, Size      int32
			Index, Term, Pos int64
			_                [3]int32
			Body             int32
		}{Magic: magicEntry, Size: int32(headerSize + size), Index: b.last.Index, Term: b.last.Term, Pos: int64(len(b.log)), Body: int32(size)})
	}
	return len(b.log)
}

// put stores a message. One in five commits an earlier one.
func (b *broker) put(topic string, size int) {
	host := netip.MustParseAddrPort([]string{"10.0.0.1:1", "[2001:db8::1]:1"}[b.dice.IntN(2)])
	d := record.Draft{
		Topic: topic, BornTimestamp: b.dice.Int64(), BornHost: host, StoreHost: host,
		Body: fmt.Appendf(make([]byte, size), "%d", b.dice.Int64()),
	}
	if len(b.records) > 0 && b.dice.IntN(5) == 0 {
		d.SysFlag, d.PreparedTransactionOffset = record.TransactionCommit, int64(b.records[b.dice.IntN(len(b.records))])
	}
	rec := record.Append(nil, &d, b.dice.IntN(2) == 0)
	at := b.reserve(len(rec))
	record.Stamp(rec, int64(len(b.queues[topic])/queuefile.UnitSize), int64(at), 1)
	b.log, b.records = append(b.log, rec...), append(b.records, at)
	b.queues[topic] = queuefile.AppendUnit(b.queues[topic], queuefile.Unit{LogOffset: int64(at), Size: int32(len(rec))})
}

// fill stores so many small messages, and now and then an entry without a body.
func (b *broker) fill(n int) *broker {
	for range n {
		if b.put(fmt.Sprint("T", b.dice.IntN(3)), b.dice.IntN(300)); b.entries >= 0 && b.dice.IntN(20) == 0 {
			b.reserve(0)
		}
	}
	return b
}

func (b *broker) save(t testing.TB, fsys vfs.FS, root string) {
	t.Helper()
	write := func(name string, data []byte, size int) {
		name = filepath.Join(root, name)
		testkit.Must(t, durable.MkdirAll(fsys, filepath.Dir(name)))
		testkit.Must(t, durable.WriteFile(fsys, name,
			append(data[:len(data):len(data)], make([]byte, max(size-len(data), 0))...)))
	}
	for at := b.first; at < len(b.log); at += b.fileSize {
		dir := logDir
		if at >= b.entries {
			dir = "dledger-n0/data"
		}
		write(filepath.Join(dir, mappedfile.Name(int64(at))), b.log[at:min(at+b.fileSize, len(b.log))], b.fileSize)
	}
	for topic, units := range b.queues {
		for at := 0; at < len(units); at += queueFileSize {
			write(filepath.Join(queuesDir, topic, "0", mappedfile.Name(int64(at))), units[at:min(at+queueFileSize, len(units))], queueFileSize)
		}
	}
	write("dledger-n0/checkpoint", fmt.Appendf(nil, "committedIndex=%d\nendIndex=%d\n", b.committed, b.last.Index), 0)
	write("config/consumerOffset.json", []byte(`{"offsetTable":{`+b.offsets+`}}`), 0)
	write("config/topics.json", []byte(`{"topicConfigTable":{}}`), 0)
	write("config/timercheck", nil, 8)
	write("lock", nil, 0)
}

const queueFileSize = 10 * queuefile.UnitSize

// importFrom imports the best of these folders into /new.
func importFrom(t testing.TB, fsys vfs.FS, roots ...string) (r Report, why string, err error) {
	t.Helper()
	var members []*Member
	for _, root := range roots {
		m, err := Open(fsys, root)
		if err != nil {
			return r, "", err
		}
		defer func() { testkit.Must(t, m.Close()) }()
		members = append(members, m)
	}
	choice, err := ChooseSources(members)
	if err != nil {
		return r, "", err
	}
	plan, err := Prepare(t.Context(), choice, "/new")
	if err != nil {
		return r, "", err
	}
	r, err = plan.Run(t.Context(), func(int64) {})
	return r, choice.LogSource.Root + ": " + choice.Why + "; tables of " + choice.TableSource.Root, err
}

// imported returns the records of /new, each checked at its place.
func imported(t testing.TB, fsys vfs.FS) (all []record.View) {
	t.Helper()
	files, err := fsys.ReadDir("/new/commitlog")
	testkit.Must(t, err)
	for i, f := range files {
		start, _ := mappedfile.ParseName(f.Name)
		data, err := durable.ReadFile(fsys, "/new/commitlog/"+f.Name)
		testkit.Must(t, err)
		for at, kind := 0, record.Record; kind == record.Record; {
			var v record.View
			var size int
			size, kind, err = record.CheckView(data[at:], start+int64(at), record.CheckOptions{CRC: true, Offset: true, FileEnd: true}, &v)
			testkit.Must(t, err)
			if at += size; kind == record.Record {
				all = append(all, v)
			} else if (kind == record.End) != (i == len(files)-1) {
				t.Fatalf("%s ends with kind %d", f.Name, kind)
			}
		}
	}
	return all
}
