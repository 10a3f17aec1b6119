package object

import (
	"cmp"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"maps"
	"math"
	"slices"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/archive"
)

const (
	partSize  = 32 << 20
	blockSize = 1 << 20
	// maxPart bounds a part that is a single record.
	maxPart = 256 << 20
)

// Next judges the bytes that window begins with, at a log offset. It returns the size of a sound record, which it
// decodes into v, or else how many bytes are none. The size is 0 if a record goes on beyond the window.
func Next(window []byte, at int64, v *record.View) (size int, sound bool) {
	if len(window) < record.BlankSize { // The first bytes of a size are zeros, which would count as unwritten.
		return 0, false
	}
	size, kind, err := record.CheckView(window, at, record.CheckOptions{CRC: true, OnePass: true, Offset: true}, v)
	if err == nil && kind == record.Record {
		return size, true
	}
	if err == nil && kind == record.Blank {
		return size, false
	}
	if e, ok := errors.AsType[*record.CorruptError](err); ok && e.Short {
		return 0, false
	}
	return skip(window, at), false
}

// skip returns the bytes before the next sound record, or all of them.
func skip(window []byte, at int64) int {
	if n, ok := record.Next(window, at); ok && n > 0 {
		return n
	}
	return len(window)
}

// Complete returns how many bytes at the start of a window of the log can be a tail or a part: all but a record that
// the window's end divides. It returns 0 if that is the first one. A caller then takes a longer window, or all of this
// one if the log has no more.
func Complete(window []byte, at int64) int {
	var v record.View
	for done := 0; done < len(window); {
		rest := window[done:]
		size, sound := Next(rest, at+int64(done), &v)
		switch {
		case size == 0:
			if size = skip(rest, at+int64(done)); size == len(rest) { // Otherwise its size is damaged.
				return done
			}
		case !sound && size == len(rest):
			// Damage reaches to the end, where the search cannot judge a divided record.
			for i := 1; i < len(rest); i++ {
				if record.Begins(rest[i:], at+int64(done+i)) && record.Claims(rest[i:]) > len(rest)-i {
					return done + i
				}
			}
		}
		done += size
	}
	return len(window)
}

// Packer makes the packs of a segment.
type Packer struct {
	// Retention returns how long a topic is kept. It is asked once for each topic of a part.
	Retention func(topic string) int64
	// Emit gets each pack. The next one overwrites its bytes, unless Emit calls [Buffers.Abandon].
	Emit func(Object) error
	// Buffers holds the part and the pack. It must be set.
	Buffers *Buffers
	// PartSize is 32 MiB if it is 0.
	PartSize int
}

// Pack reads the range of an index from log, which begins at its first offset. It emits the packs, and returns the
// index. The log may be a [Mender].
func (p Packer) Pack(index archive.Name, log io.Reader) (Index, error) {
	var x Index
	var window []byte
	usual := int64(max(cmp.Or(p.PartSize, partSize), record.BlankSize))
	for at, want := index.From, usual; at < index.To; {
		had, size := len(window), int(min(max(want, int64(len(window))), index.To-at))
		window = p.Buffers.Window(had, size)
		if _, err := io.ReadFull(log, window[had:]); err != nil {
			return nil, err
		}
		if at+int64(size) < index.To {
			size = Complete(window, at)
		}
		if size == 0 {
			claim := max(int64(record.Claims(window)), int64(len(window))+1)
			if claim <= min(maxPart, index.To-at) && record.Begins(window, at) {
				want = claim
				continue
			}
			size = len(window)
		}
		part, err := p.part(index, window[:size], at, log)
		if err != nil {
			return nil, err
		}
		x, at, want = append(x, part), part.To, usual
		window = window[:copy(window, window[size:])]
	}
	return x, nil
}

// item is a record of a part, or bytes that are none.
type item struct {
	at, size, queue int32
	offset, time    int64
}

// part emits the packs of the bytes at a log offset.
func (p Packer) part(index archive.Name, data []byte, at int64, log io.Reader) (Part, error) {
	items := itemsByTopic(data, at)
	isDamage := func(it item) bool { return !IsFiller(data[it.at:it.at+it.size], int64(it.size)) }
	if mender, ok := log.(Mender); ok && items[""] != nil && slices.ContainsFunc(*items[""], isDamage) {
		if err := mender.Mend(Stretch{at, data}); err != nil {
			return Part{}, err
		}
		items = itemsByTopic(data, at)
	}
	part := Part{Range: archive.Range{From: at, To: at + int64(len(data))}, CRC: crc32.Checksum(data, castagnoli)}
	groups := map[int64]map[string]int64{}
	for _, topic := range slices.Sorted(maps.Keys(items)) {
		if topic == "" {
			continue
		}
		keep := p.Retention(topic)
		if groups[keep] == nil {
			groups[keep] = map[string]int64{}
		}
		groups[keep][topic] = keep
	}
	if len(groups) == 0 {
		groups[0] = map[string]int64{}
	}
	index.Kind = archive.KindPack
	for _, keep := range slices.Sorted(maps.Keys(groups)) {
		pack := Pack{Pack: archive.Pack{Name: index, Topics: groups[keep]}}
		if err := p.Emit(pack.fill(p.Buffers, data, at, items)); err != nil {
			return Part{}, err
		}
		// Only a restore needs the bytes that are no record, so they go with the shortest retention.
		delete(items, "")
		part.Packs = append(part.Packs, pack)
	}
	return part, nil
}

// itemsByTopic divides a part. Bytes that are no record have the empty topic.
func itemsByTopic(data []byte, at int64) map[string]*[]item {
	items := map[string]*[]item{}
	var v record.View
	for done := 0; done < len(data); {
		size, sound := Next(data[done:], at+int64(done), &v)
		if size == 0 {
			size = skip(data[done:], at+int64(done))
		}
		it, topic := item{at: int32(done), size: int32(size), queue: NoQueue}, []byte(nil)
		if sound {
			if it.time, topic = v.StoreTimestamp, v.Topic; record.Queued(v.SysFlag) {
				it.queue, it.offset = v.QueueID, v.QueueOffset
			}
		}
		list := items[string(topic)]
		if list == nil {
			list = new([]item)
			items[string(topic)] = list
		}
		*list, done = append(*list, it), done+size
	}
	return items
}

// fill completes a pack that has its name and its topics, and returns its object.
func (p *Pack) fill(buffers *Buffers, data []byte, at int64, items map[string]*[]item) Object {
	topics := slices.DeleteFunc(p.topicNumbers(), func(t string) bool { return items[t] == nil })
	size, count := 0, 0
	for _, topic := range topics {
		for _, it := range *items[topic] {
			size, count = size+int(it.size), count+1
		}
	}
	// The part's offset distinguishes two packs of a segment that have equal bytes.
	out := AppendNumbers(buffers.begin(p.Name, size+8*count+2*binary.MaxVarintLen64), at)
	var blocks []Block
	places := make([][2]int32, 0, count)
	for _, topic := range topics {
		slices.SortStableFunc(*items[topic], func(a, b item) int { return cmp.Compare(a.queue, b.queue) })
		for _, it := range *items[topic] {
			from := at + int64(it.at)
			if len(blocks) == 0 || !blocks[len(blocks)-1].takes(topic, it) {
				blocks = append(blocks, Block{
					Place: Place{At: int64(len(out))}, Topic: topic, Queue: it.queue, First: it.offset,
					Oldest: math.MaxInt64, Newest: math.MinInt64, Log: archive.Range{From: from},
				})
			}
			b := &blocks[len(blocks)-1]
			out = append(out, data[it.at:it.at+it.size]...)
			b.Size, b.Log.To, p.Newest = b.Size+int64(it.size), from+int64(it.size), max(p.Newest, it.time)
			b.Oldest, b.Newest = min(b.Oldest, it.time), max(b.Newest, it.time)
			if topic != "" {
				b.Count, places = b.Count+1, append(places, [2]int32{it.at, int32(len(blocks) - 1)})
			}
		}
	}
	for i, b := range blocks {
		blocks[i].CRC = crc32.Checksum(out[b.At:b.At+b.Size], castagnoli)
	}
	p.setBlocks(blocks)
	slices.SortFunc(places, func(a, b [2]int32) int { return cmp.Compare(a[0], b[0]) })
	start, last := len(out), p.Name.From
	for _, place := range places {
		out, last = AppendNumbers(out, at+int64(place[0])-last, int64(place[1])), at+int64(place[0])
	}
	p.Map = Place{int64(start), int64(len(out) - start), crc32.Checksum(out[start:], castagnoli)}
	p.Name.Sum = sumOf(out)
	return Object{p.Name, out}
}

func (b *Block) takes(topic string, it item) bool {
	return topic != "" && topic == b.Topic && it.queue == b.Queue && b.Size+int64(it.size) <= blockSize &&
		(it.queue == NoQueue || it.offset == b.First+b.Count)
}

// Unpack returns the log's bytes of a part, which it has compared with the part's CRC. It calls fetch for one pack at a
// time, and returns its errors.
func (p Part) Unpack(fetch func(archive.Name) ([]byte, error)) ([]byte, error) {
	out := make([]byte, p.To-p.From)
	for _, pack := range p.Packs {
		data, err := fetch(pack.Name)
		if err != nil {
			return nil, err
		}
		if _, err := (Object{pack.Name, data}).Body(); err != nil {
			return nil, err
		}
		blocks, err := pack.Blocks()
		if err != nil || slices.ContainsFunc(blocks, func(b Block) bool { return !b.scatter(data, out, p.From) }) {
			return nil, ErrDamaged.With("object", pack.Name)
		}
	}
	if crc32.Checksum(out, castagnoli) != p.CRC {
		return nil, ErrDamaged.WithMsg("the packs of a segment do not give its bytes").With("offset", p.From)
	}
	return out, nil
}

// scatter copies a block of a pack to its places in out, which begins at a log offset. It reports whether they fit.
func (b Block) scatter(pack, out []byte, from int64) bool {
	if b.At+b.Size > int64(len(pack)) {
		return false
	}
	var v record.View
	for rest := pack[b.At : b.At+b.Size]; len(rest) > 0; {
		at, size := b.Log.From, len(rest)
		if b.Topic != "" {
			if record.Decode(rest, &v) != nil {
				return false
			}
			at, size = v.PhysicalOffset, int(v.Size)
		}
		if at < from || at-from > int64(len(out)-size) {
			return false
		}
		rest = rest[copy(out[at-from:], rest[:size]):]
	}
	return true
}
