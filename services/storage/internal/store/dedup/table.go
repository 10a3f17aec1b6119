package dedup

import (
	"encoding/binary"
	"slices"

	"golang.org/x/sys/unix"
)

const (
	entrySize  = 16
	shardCount = 256
	shardShift = 56 // the upper 8 bits of a hash choose its shard
	pageSlots  = 4096 / entrySize
	expiryBits = 24
	expiryMask = 1<<expiryBits - 1

	// MinMemory is the least memory of a table that has entries in all its shards, bytes.
	MinMemory = shardCount * pageSlots * entrySize

	// These are load factors in percent. A shard is rebuilt at fullLoad, and grows so that it has freshLoad. A shard
	// that cannot grow evicts entries down to keptLoad.
	fullLoad, freshLoad, keptLoad = 80, 55, 60

	// maxEqual bounds the entries with one hash, and so the records that a put is compared with.
	maxEqual = 8
	// maxTTL exceeds every entry's lifetime, in seconds. A later expiry stems from a clock that was set back.
	maxTTL = 3 * 3600
)

// entry says that the record at a log offset has a hash.
type entry struct {
	hashAndExpiry uint64 // the upper 40 bits of the hash, then the lower 24 bits of its expiry in seconds; 0: none
	logOffset     int64
}

func newEntry(hash uint64, expiry, offset int64) entry {
	return entry{hash&^expiryMask | uint64(expiry)&expiryMask, offset}
}

func decodeEntry(b []byte) entry {
	return entry{binary.LittleEndian.Uint64(b), int64(binary.LittleEndian.Uint64(b[8:]))}
}

func (e entry) appendTo(b []byte) []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, e.hashAndExpiry), uint64(e.logOffset))
}

func (e entry) matchesHash(hash uint64) bool { return (e.hashAndExpiry^hash)&^expiryMask == 0 }

// secondsLeft returns the seconds from now to the expiry; more than maxTTL for an entry that has expired.
func (e entry) secondsLeft(now int64) uint64 { return (e.hashAndExpiry - uint64(now)) & expiryMask }

// table is a hash table of entries with a bound on its memory. That memory is mapped and not on the heap, where the
// collector would let as much garbage gather again. Times are seconds since 1970. Only find may run concurrently.
type table struct {
	shards             [shardCount]shard
	maxSlotsPerShard   int   // bounds the slots of one shard
	maxPerHash         int   // bounds the entries with one hash
	usedSlots          int64 // slots of all shards, expired entries included
	totalSlots         int64
	evictedBelowOffset int64 // entries before this log offset may have been removed for lack of memory
	lastSweptShard     uint8 // the shard that sweep looked at last
	scratch            []entry
}

// shard is a part of a table that is rebuilt by itself, so that no put waits long. It probes linearly.
type shard struct {
	slotBytes []byte
	usedSlots int
}

func newTable(memory int64) *table {
	return &table{maxSlotsPerShard: int(max(memory/MinMemory, 1)) * pageSlots, maxPerHash: maxEqual}
}

// guaranteedCapacity returns how many entries the table keeps at least.
func (t *table) guaranteedCapacity() int64 {
	return int64(t.maxSlotsPerShard) * shardCount * keptLoad / 100
}

func (t *table) shardOf(hash uint64) *shard { return &t.shards[hash>>shardShift] }

func (s *shard) slotCount() int { return len(s.slotBytes) / entrySize }

func (s *shard) full() bool { return s.usedSlots*100 >= s.slotCount()*fullLoad }

func (s *shard) at(i int) entry { return decodeEntry(s.slotBytes[i*entrySize:]) }

func (s *shard) set(i int, e entry) {
	b := s.slotBytes[i*entrySize:][:entrySize]
	binary.LittleEndian.PutUint64(b, e.hashAndExpiry)
	binary.LittleEndian.PutUint64(b[8:], uint64(e.logOffset))
}

func (s *shard) homeSlot(hash uint64) int {
	return int(uint64(uint32(hash>>expiryBits)) * uint64(s.slotCount()) >> 32)
}

func (s *shard) nextSlot(i int) int {
	if i+1 == s.slotCount() {
		return 0
	}
	return i + 1
}

// find appends the log offsets of the entries with a hash that have not expired.
func (t *table) find(dst []int64, hash uint64, now int64) []int64 {
	s := t.shardOf(hash)
	if s.usedSlots == 0 {
		return dst
	}
	for i := s.homeSlot(hash); s.at(i).hashAndExpiry != 0; i = s.nextSlot(i) {
		if e := s.at(i); e.matchesHash(hash) && e.secondsLeft(now) <= maxTTL {
			dst = append(dst, e.logOffset)
		}
	}
	return dst
}

// add adds an entry. If the table has it, the later expiry holds.
func (t *table) add(e entry, now int64) {
	s := t.shardOf(e.hashAndExpiry)
	if s.full() {
		t.rebuildShard(s, now)
	}
	if s.full() { // the system has no memory
		t.evictedBelowOffset = max(t.evictedBelowOffset, e.logOffset)
		return
	}
	t.insert(s, e, now)
}

func (t *table) insert(s *shard, e entry, now int64) {
	i, equal, oldest := s.homeSlot(e.hashAndExpiry), 0, 0
	for ; s.at(i).hashAndExpiry != 0; i = s.nextSlot(i) {
		there := s.at(i)
		if !there.matchesHash(e.hashAndExpiry) {
			continue
		}
		if there.logOffset == e.logOffset {
			if left := there.secondsLeft(now); left > maxTTL || left < e.secondsLeft(now) {
				s.set(i, e)
			}
			return
		}
		if equal == 0 || there.logOffset < s.at(oldest).logOffset {
			oldest = i
		}
		equal++
	}
	if equal < t.maxPerHash {
		s.set(i, e)
		s.usedSlots++
		t.usedSlots++
	} else if e.logOffset > s.at(oldest).logOffset {
		s.set(oldest, e)
	}
}

// liveEntries returns the entries of a shard that have not expired. They are valid until the next call.
func (t *table) liveEntries(s *shard, now int64) []entry {
	t.scratch = t.scratch[:0]
	for i := range s.slotCount() {
		if e := s.at(i); e.hashAndExpiry != 0 && e.secondsLeft(now) <= maxTTL {
			t.scratch = append(t.scratch, e)
		}
	}
	return t.scratch
}

// slotsFor returns the size of a shard for n entries.
func (t *table) slotsFor(n int) int {
	return min((n*100/freshLoad/pageSlots+1)*pageSlots, t.maxSlotsPerShard)
}

// rebuildShard removes a shard's expired entries, and the oldest ones if it cannot grow, and gives it a fitting size.
func (t *table) rebuildShard(s *shard, now int64) {
	live := t.liveEntries(s, now)
	// New memory is not worth a small change.
	if want := t.slotsFor(len(live)); max(want-s.slotCount(), s.slotCount()-want) > s.slotCount()/32 ||
		want == t.maxSlotsPerShard {
		t.reallocateShard(s, want)
	}
	clear(s.slotBytes)
	t.usedSlots -= int64(s.usedSlots)
	s.usedSlots = 0
	from := t.chooseEvictionOffset(live, s.slotCount()*keptLoad/100)
	for _, e := range live {
		if e.logOffset >= from && !s.full() {
			t.insert(s, e, now)
		}
	}
}

// chooseEvictionOffset returns the log offset from which on about keep of the entries lie.
func (t *table) chooseEvictionOffset(live []entry, keep int) (from int64) {
	if len(live) <= keep {
		return 0
	}
	sample := make([]int64, min(len(live), 1024))
	for i := range sample {
		sample[i] = live[i*len(live)/len(sample)].logOffset
	}
	slices.Sort(sample)
	from = sample[min((len(live)-keep)*len(sample)/len(live), len(sample)-1)]
	t.evictedBelowOffset = max(t.evictedBelowOffset, from)
	return from
}

// reallocateShard gives a shard new, empty memory. If it has that size, or the system has no memory, it stays as it is.
func (t *table) reallocateShard(s *shard, slots int) {
	if slots == s.slotCount() {
		return
	}
	var memory []byte
	if slots > 0 {
		var err error
		const flags = unix.MAP_ANON | unix.MAP_PRIVATE | mapPopulate
		if memory, err = unix.Mmap(-1, 0, slots*entrySize, unix.PROT_READ|unix.PROT_WRITE, flags); err != nil {
			return
		}
	}
	if s.slotBytes != nil {
		_ = unix.Munmap(s.slotBytes) // it fails only for memory that is not mapped
	}
	t.usedSlots, t.totalSlots = t.usedSlots-int64(s.usedSlots), t.totalSlots+int64(slots-s.slotCount())
	*s = shard{slotBytes: memory}
}

// sweepNextShard gives back the memory that the next shard no longer needs.
func (t *table) sweepNextShard(now int64) {
	t.lastSweptShard++
	s := &t.shards[t.lastSweptShard]
	if n := len(t.liveEntries(s, now)); n == 0 {
		t.reallocateShard(s, 0)
	} else if t.slotsFor(n) < s.slotCount()-s.slotCount()/8 || n < s.usedSlots/2 {
		t.rebuildShard(s, now)
	}
}

// clear removes all entries and gives back all memory.
func (t *table) clear() {
	for i := range t.shards {
		t.reallocateShard(&t.shards[i], 0)
	}
	t.evictedBelowOffset, t.scratch = 0, nil
}

// bulkLoad gives an empty table about n entries, which each passes to add. They are first sorted into their shards, and
// then placed while a shard is in the CPU's cache: that is several times faster than to add them one by one.
func (t *table) bulkLoad(n, now int64, each func(add func(entry))) {
	slots := t.slotsFor(int(n / shardCount))
	var placed [shardCount]bool
	each(func(e entry) {
		s, placed := t.shardOf(e.hashAndExpiry), &placed[e.hashAndExpiry>>shardShift]
		if s.usedSlots == 0 {
			t.reallocateShard(s, slots)
		}
		if *placed = *placed || s.full(); *placed { // add rebuilds it, and evicts the oldest entries
			t.add(e, now)
			return
		}
		s.set(s.usedSlots, e)
		s.usedSlots++
		t.usedSlots++
	})
	for i := range t.shards {
		if t.shards[i].usedSlots > 0 {
			t.rebuildShard(&t.shards[i], now)
		}
	}
}
