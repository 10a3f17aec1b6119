package object

import (
	"encoding/binary"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/packed"
)

// NoQueue is the queue of the records that take no queue offset, and of bytes that are no record.
const NoQueue = -1

// Index describes a segment by its parts, which follow each other.
type Index []Part

// Part is a stretch of a segment that is packed and unpacked in memory. It does not divide a sound record.
type Part struct {
	archive.Range
	// CRC is of the log's bytes. It shows that the packs fit together, as each of them has a sum in its name.
	CRC uint32
	// Packs has a pack for each retention.
	Packs []Pack
}

// Pack is what an index says about a pack.
type Pack struct {
	archive.Pack
	// Map is where the pack has the block numbers of its records, for [FindBlock].
	Map Place
	// blocks stays encoded, as most readers of an index do not need it.
	blocks []byte
}

// Place is a stretch of a pack that can be fetched and checked alone.
type Place struct {
	At, Size int64
	CRC      uint32
}

// Block is records of one queue with consecutive queue offsets. Without a topic, it is bytes that are no sound record.
type Block struct {
	Place
	Topic string
	Queue int32
	// First is the queue offset of the first of Count records.
	First, Count int64
	// Oldest and Newest are the lowest and the highest store time.
	Oldest, Newest int64
	// Log reaches from the first record to the end of the last one.
	Log archive.Range
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Check returns [ErrDamaged] unless data is what was written at this place.
func (p Place) Check(data []byte) error {
	if int64(len(data)) != p.Size || crc32.Checksum(data, castagnoli) != p.CRC {
		return ErrDamaged.With("at", p.At)
	}
	return nil
}

// Packs returns the packs of all parts, for [archive.Contents].
func (x Index) Packs() []archive.Pack {
	var packs []archive.Pack
	for _, part := range x {
		for _, p := range part.Packs {
			p.NoRecords = nil
			for _, b := range p.noRecords() {
				p.NoRecords = append(p.NoRecords, b.Log)
			}
			packs = append(packs, p.Pack)
		}
	}
	return packs
}

// MayHaveDamage reports whether the segment has bytes that are neither a sound record nor a plain filler. Their place
// does not tell, because a damaged last record of a file forms one block with the filler.
func (x Index) MayHaveDamage() bool {
	for _, part := range x {
		for _, p := range part.Packs {
			if slices.ContainsFunc(p.noRecords(), func(b Block) bool { return !b.isPlainFiller() }) {
				return true
			}
		}
	}
	return false
}

// Encode returns the body of an index.
func (x Index) Encode() []byte {
	b := AppendNumbers(nil, int64(len(x)))
	for _, part := range x {
		b = AppendNumbers(binary.BigEndian.AppendUint32(b, part.CRC), part.To-part.From, int64(len(part.Packs)))
		for _, p := range part.Packs {
			b = appendTopics(AppendNumbers(append(b, p.Name.Sum[:]...), p.Newest), p.Topics)
			b = appendBytes(appendPlace(b, p.Map), p.blocks)
		}
	}
	return b
}

// ParseIndex is the inverse of [Index.Encode] for the index with a name. The result refers to body.
func ParseIndex(n archive.Name, body []byte) (Index, error) {
	r := packed.NewReader(body, false)
	var x Index
	at := n.From
	for i := r.Count(); i > 0 && r.Err() == nil; i-- {
		part := Part{CRC: binary.BigEndian.Uint32(fixed(r, 4))}
		part.Range = archive.Range{From: at, To: at + int64(r.Uvarint(uint64(min(maxPart, n.To-at))))}
		for j := r.Count(); j > 0 && r.Err() == nil; j-- {
			part.Packs = append(part.Packs, parsePack(r, n))
		}
		x, at = append(x, part), part.To
	}
	if at != n.To {
		r.Failf("the parts end at %d", at)
	}
	return x, finish(r)
}

func parsePack(r *packed.Reader, name archive.Name) Pack {
	name.Kind, name.Sum = archive.KindPack, [16]byte(fixed(r, 16))
	p := Pack{Pack: archive.Pack{Name: name, Newest: signed(r), Topics: takeTopics(r)}}
	p.Map, p.blocks = parsePlace(r), takeBytes(r)
	return p
}

func appendPlace(b []byte, p Place) []byte {
	return binary.BigEndian.AppendUint32(AppendNumbers(b, p.At, p.Size), p.CRC)
}

func parsePlace(r *packed.Reader) Place {
	return Place{int64(r.Uvarint(2 * maxPart)), int64(r.Uvarint(maxPart)), binary.BigEndian.Uint32(fixed(r, 4))}
}

// setBlocks encodes the blocks of a pack whose topics are set.
func (p *Pack) setBlocks(blocks []Block) {
	topics := p.topicNumbers()
	for _, b := range blocks {
		topic, _ := slices.BinarySearch(topics, b.Topic)
		p.blocks = AppendNumbers(appendPlace(p.blocks, b.Place), int64(topic), int64(uint32(b.Queue+1)), b.First,
			b.Count, p.Newest-b.Newest, b.Newest-b.Oldest, b.Log.From-p.Name.From, b.Log.To-b.Log.From)
	}
}

// topicNumbers returns the topics by their numbers. The number 0 stands for none.
func (p *Pack) topicNumbers() []string {
	return append([]string{""}, slices.Sorted(maps.Keys(p.Topics))...)
}

// Blocks returns the blocks of the pack, by topic, queue and log offset.
func (p *Pack) Blocks() ([]Block, error) {
	r, topics := packed.NewReader(p.blocks, false), p.topicNumbers()
	var blocks []Block
	for r.Left() > 0 && r.Err() == nil {
		blocks = append(blocks, p.takeBlock(r, topics))
	}
	return blocks, finish(r)
}

func (p *Pack) takeBlock(r *packed.Reader, topics []string) Block {
	b := Block{Place: parsePlace(r), Topic: topics[r.Uvarint(uint64(len(topics)-1))]}
	b.Queue, b.First, b.Count, b.Newest = int32(number(r))-1, signed(r), number(r), p.Newest-signed(r)
	b.Oldest = b.Newest - signed(r)
	b.Log.From = p.Name.From + int64(r.Uvarint(uint64(p.Name.To-p.Name.From)))
	b.Log.To = b.Log.From + int64(r.Uvarint(uint64(p.Name.To-b.Log.From)))
	return b
}

// noRecords returns the blocks without a topic, which are the first ones.
func (p *Pack) noRecords() (blocks []Block) {
	for r, topics := packed.NewReader(p.blocks, false), p.topicNumbers(); r.Left() > 0; {
		b := p.takeBlock(r, topics)
		if b.Topic != "" || r.Err() != nil {
			break
		}
		blocks = append(blocks, b)
	}
	return blocks
}

// FindBlock returns the block with the record that begins at a log offset, and whether the pack has that record.
// The data is the bytes at [Pack.Map].
func (p *Pack) FindBlock(data []byte, offset int64) (found Block, ok bool, err error) {
	blocks, err := p.Blocks()
	if err == nil {
		err = p.eachRecord(data, len(blocks), offset+1, func(at int64, block int) {
			if at == offset {
				found, ok = blocks[block], true
			}
		})
	}
	return found, ok && err == nil, err
}

// BlocksWithin returns the blocks that have records in a range of the log. First, Count and Log describe only these
// records, and the other fields the entire block. The data is the bytes at [Pack.Map].
func (p *Pack) BlocksWithin(data []byte, r archive.Range) ([]Block, error) {
	blocks, err := p.Blocks()
	if err != nil {
		return nil, err
	}
	for i := range blocks {
		blocks[i].Count = 0
	}
	err = p.eachRecord(data, len(blocks), r.To, func(at int64, block int) {
		switch b := &blocks[block]; {
		case at < r.From:
			b.First++
		case b.Count == 0:
			b.Count, b.Log = 1, archive.Range{From: at, To: min(b.Log.To, r.To)}
		default:
			b.Count++
		}
	})
	return slices.DeleteFunc(blocks, func(b Block) bool { return b.Count == 0 }), err
}

// eachRecord calls f with the log offset and the block number of each record in a map that begins below an offset.
func (p *Pack) eachRecord(data []byte, blocks int, below int64, f func(at int64, block int)) error {
	if err := p.Map.Check(data); err != nil || blocks == 0 {
		return err
	}
	r := packed.NewReader(data, false)
	for at := p.Name.From; r.Left() > 0; {
		at += number(r)
		block := int(r.Uvarint(uint64(blocks - 1)))
		if r.Err() != nil {
			return finish(r)
		} else if at >= below {
			break
		}
		f(at, block)
	}
	return nil
}
