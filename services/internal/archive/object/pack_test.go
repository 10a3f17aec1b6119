package object

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"testing"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/internal/archive"
)

// pack packs the bytes at a log offset. A topic is kept for as many milliseconds as its name has bytes.
func pack(t testing.TB, log []byte, from, partSize int) (Index, map[archive.Name][]byte) {
	t.Helper()
	n, packs := nameOf(archive.KindIndex, from, len(log)), map[archive.Name][]byte{}
	x, err := Packer{
		PartSize: partSize, Buffers: new(Buffers), Retention: func(topic string) int64 { return int64(len(topic)) },
		Emit: func(o Object) error { packs[o.Name] = bytes.Clone(o.Data); return nil },
	}.Pack(n, bytes.NewReader(log))
	if err == nil {
		x, err = ParseIndex(n, x.Encode())
	}
	if err != nil || len(x.Packs()) != len(packs) {
		t.Fatalf("%d packs in the index, %d emitted: %v", len(x.Packs()), len(packs), err)
	}
	return x, packs
}

// roundTrip checks that the packs give the log back, and returns their blocks.
func roundTrip(t testing.TB, log []byte, from, partSize int) (blocks []Block) {
	t.Helper()
	x, packs := pack(t, log, from, partSize)
	var got []byte
	for _, part := range x {
		data, err := part.Unpack(func(n archive.Name) ([]byte, error) { return packs[n], nil })
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, data...)
		for _, p := range part.Packs {
			some, _ := p.Blocks()
			blocks = append(blocks, some...)
		}
	}
	if !bytes.Equal(got, log) {
		t.Fatalf("parts of %d bytes give other bytes back", partSize)
	}
	return blocks
}

func count(blocks []Block) (records int64) {
	for _, b := range blocks {
		records += b.Count
	}
	return records
}

// sample returns a log from offset 0 with records of the topics A, B and CC in turn, and with their offsets.
func sample(records, bodySize int) (log []byte, offsets []int) {
	for i := range records {
		at := len(log)
		draft := record.Draft{Topic: []string{"A", "B", "CC"}[i%3], QueueID: int32(i / 3 % 2), Body: make([]byte, bodySize)}
		log, offsets = record.Append(log, &draft, true), append(offsets, at)
		record.Stamp(log[at:], int64(i/6), int64(at), int64(1000+i))
	}
	return log, offsets
}

func TestFilesOfRocketMQComeBackExactly(t *testing.T) {
	stores := []string{"rocketmq-5.3.3-crash", "rocketmq-5.3.3", "rocketmq-4.9.7", "release4-storage"}
	if testing.Short() {
		stores = stores[:1]
	}
	for _, store := range stores {
		files, _ := filepath.Glob(filepath.Join(testkit.Golden(t, store), "*", "commitlog", "*"))
		var records int64
		for _, name := range files {
			log, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			from, _ := strconv.Atoi(filepath.Base(name))
			n := count(roundTrip(t, log, from, 0))
			if divided := count(roundTrip(t, log, from, 50_000)); divided != n {
				t.Errorf("%s has %d records, and in small parts %d", name, n, divided)
			}
			records += n
		}
		if records == 0 {
			t.Errorf("%s has no records in %v", store, files)
		}
	}
}

func TestNoSizeOfPartsDividesARecord(t *testing.T) {
	log, _ := sample(4, 10)
	log = append(record.AppendBlank(log, 40), bytes.Repeat([]byte{7}, 32)...)
	for size := 1; size <= len(log); size++ {
		if n := count(roundTrip(t, log, 0, size)); n != 4 {
			t.Fatalf("parts of %d bytes have %d records", size, n)
		}
	}
}

func TestDamageCostsOnlyItsRecord(t *testing.T) {
	log, offsets := sample(6, 10)
	for at := offsets[2]; at < offsets[3]; at++ {
		damaged := bytes.Clone(log)
		damaged[at] ^= 0x41
		for _, size := range []int{0, offsets[3] + 50} {
			if n := count(roundTrip(t, damaged, 0, size)); n != 5 {
				t.Fatalf("with damage at %d, parts of %d bytes have %d records", at, size, n)
			}
		}
	}
}

func TestBlocksServeReadsByQueueAndByLogOffset(t *testing.T) {
	log, offsets := sample(30, 300<<10)
	x, packs := pack(t, log, 0, 0)
	if len(x) != 1 || len(x[0].Packs) != 2 || len(x[0].Packs[0].Topics) != 2 || x[0].Packs[1].Topics["CC"] != 2 {
		t.Fatalf("topics with equal retention must share a pack: %+v", x.Packs())
	}
	if p := x[0].Packs; p[0].Newest != 1028 || p[1].Newest != 1029 {
		t.Errorf("the newest store times: %+v", x.Packs())
	}
	for i, at := range offsets {
		var v record.View
		record.Decode(log[at:], &v)
		for _, p := range x[0].Packs {
			data := packs[p.Name]
			b, found, err := p.FindBlock(data[p.Map.At:][:p.Map.Size], int64(at))
			if _, has := p.Topics[string(v.Topic)]; err != nil || found != has {
				t.Fatalf("record %d in %v: %v, %v", i, p.Topics, found, err)
			} else if !found {
				continue
			}
			// Three of a queue's five records fit into a block.
			first := i - i/6%3*6
			last := min(first+12, 24+i%6)
			want := Block{
				Place: b.Place, Topic: string(v.Topic), Queue: v.QueueID, First: int64(first / 6),
				Count: int64(last-first)/6 + 1, Oldest: int64(1000 + first), Newest: int64(1000 + last),
				Log: archive.Range{From: int64(offsets[first]), To: int64(offsets[last]) + int64(v.Size)},
			}
			block := data[b.At:][:b.Size]
			if b != want || b.Check(block) != nil || !bytes.HasPrefix(block[(i-first)/6*int(v.Size):], log[at:][:v.Size]) {
				t.Errorf("record %d is in %+v, want %+v", i, b, want)
			}
			if _, found, _ := p.FindBlock(data[p.Map.At:][:p.Map.Size], int64(at+1)); found {
				t.Errorf("a record is found at %d", at+1)
			}
			if err := b.Check(data[b.At+1:][:b.Size]); !errors.Is(err, ErrDamaged) {
				t.Errorf("other bytes pass as a block: %v", err)
			}
		}
	}
}

func TestARecreatedQueueBeginsANewBlock(t *testing.T) {
	log, offsets := sample(13, 1)
	record.Stamp(log[offsets[12]:], 0, int64(offsets[12]), 2000)
	blocks := roundTrip(t, log, 0, 0)
	if a, b := blocks[0], blocks[1]; a.Count != 2 || b.Queue != 0 || b.First != 0 || b.Count != 1 {
		t.Errorf("%+v, %+v", a, b)
	}
}

func TestUnpackComparesTheSum(t *testing.T) {
	log, _ := sample(6, 1)
	x, packs := pack(t, log, 0, 0)
	x[0].Packs = slices.Delete(x[0].Packs, 0, 1)
	if _, err := x[0].Unpack(func(n archive.Name) ([]byte, error) { return packs[n], nil }); !errors.Is(err, ErrDamaged) {
		t.Errorf("without a pack: %v", err)
	}
}

// endless is a log of equal records.
type endless struct {
	record []byte
	at     int64
}

func (e *endless) Read(p []byte) (int, error) {
	size := int64(len(e.record))
	if e.at%size == 0 {
		record.Stamp(e.record, e.at/size, e.at, 1)
	}
	n := copy(p, e.record[e.at%size:])
	e.at += int64(n)
	return n, nil
}

// The smallest records need the longest lists. With -short, the parts and the bound are divided by 32.
func TestPackingTakesBoundedMemory(t *testing.T) {
	part, bound := partSize, uint64(100<<20)
	if testing.Short() {
		part, bound = part/32, bound/32
	}
	heap := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	log := &endless{record: record.Append(nil, &record.Draft{Topic: "T"}, false)}
	before, packs := heap(), 0
	p := Packer{PartSize: part, Retention: func(string) int64 { return 1 }, Emit: func(o Object) error {
		if used := heap() - before; used > bound {
			t.Errorf("pack %d takes %d bytes", packs, used)
		}
		runtime.KeepAlive(o)
		packs++
		return nil
	}}
	p.Buffers = new(Buffers)
	size := 8 * (part - part%len(log.record))
	if _, err := p.Pack(nameOf(archive.KindIndex, 0, size), log); err != nil || packs != 8 {
		t.Errorf("%d packs, %v", packs, err)
	}
	_, err := p.Pack(nameOf(archive.KindIndex, 0, 10), bytes.NewReader([]byte{1}))
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a log that ends early: %v", err)
	}
}

func FuzzPack(f *testing.F) {
	log, _ := sample(7, 3)
	f.Add(log, uint8(200))
	f.Add(record.AppendBlank(log, 8)[:300], uint8(0))
	f.Fuzz(func(t *testing.T, log []byte, partSize uint8) { roundTrip(t, log, 0, int(partSize)) })
}
