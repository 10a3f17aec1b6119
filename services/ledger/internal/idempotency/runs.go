package idempotency

import (
	"slices"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// blockKeys is how many numbers of a client share a block; a run ends with its block.
const blockKeys = 256

// run is keys of one client that follow each other, as do the entries that hold them.
type run struct {
	Key   // the first one
	index raft.Index
	count int
}

func (r *run) last() raft.Index { return r.index + raft.Index(r.count) - 1 }

// runs finds the entries of keys. A run takes as much room as a single key, so that streams take little.
type runs struct {
	queue  []run // by index; those before head are gone
	head   int
	gone   int // how many runs were dropped from queue
	blocks map[blockID]*block
	open   *block // the last run's block
}

type blockID struct {
	client Client
	number uint64
}

func blockOf(k *Key) blockID { return blockID{k.Client, k.Sequence / blockKeys} }

// block says which numbers are known, and the runs that have them, oldest first, counted from the first run that ever was.
type block struct {
	seen [blockKeys / 64]uint64
	runs []int
}

func (b *block) mark(sequence uint64) { b.seen[sequence%blockKeys/64] |= 1 << (sequence % 64) }

func (b *block) has(sequence uint64) bool {
	return b.seen[sequence%blockKeys/64]&(1<<(sequence%64)) != 0
}

func newRuns() runs { return runs{blocks: map[blockID]*block{}} }

func (s *runs) live() []run { return s.queue[s.head:] }

// add notes the index of a key; indexes only grow.
func (s *runs) add(k *Key, index raft.Index) {
	if n := len(s.queue); n > s.head {
		r := &s.queue[n-1]
		if k.Sequence == r.Sequence+uint64(r.count) && index == r.last()+1 && k.Sequence%blockKeys != 0 && k.Client == r.Client {
			r.count++
			s.open.mark(k.Sequence)
			return
		}
	}
	id := blockOf(k)
	b := s.blocks[id]
	if b == nil {
		b = &block{}
		s.blocks[id] = b
	}
	b.mark(k.Sequence)
	b.runs = append(b.runs, s.gone+len(s.queue))
	s.queue = append(s.queue, run{*k, index, 1})
	s.open = b
}

// find returns the index of a key; the last index if there are several.
func (s *runs) find(k *Key) (raft.Index, bool) {
	b := s.blocks[blockOf(k)]
	if b == nil || !b.has(k.Sequence) {
		return raft.NoIndex, false
	}
	for _, at := range slices.Backward(b.runs) {
		r := &s.queue[at-s.gone]
		if k.Sequence-r.Sequence < uint64(r.count) {
			return r.index + raft.Index(k.Sequence-r.Sequence), true
		}
	}
	return raft.NoIndex, false
}

// drop forgets the oldest run and returns the index that it ends with.
func (s *runs) drop() raft.Index {
	r := s.queue[s.head]
	s.head++
	id := blockOf(&r.Key)
	b := s.blocks[id]
	if b.runs = b.runs[1:]; len(b.runs) == 0 {
		delete(s.blocks, id)
	} else {
		b.seen = [blockKeys / 64]uint64{}
		for _, at := range b.runs {
			for i := range s.queue[at-s.gone].count {
				b.mark(s.queue[at-s.gone].Sequence + uint64(i))
			}
		}
	}
	if s.head > len(s.queue)/2 {
		s.gone += s.head
		s.queue = s.queue[:copy(s.queue, s.queue[s.head:])]
		s.head = 0
	}
	return r.last()
}

// dropTo forgets the runs that end at an index or before.
func (s *runs) dropTo(index raft.Index) {
	for s.head < len(s.queue) && s.queue[s.head].last() <= index {
		s.drop()
	}
}

// any reports whether one of n keys from k on is known.
func (s *runs) any(k Key, n int) bool {
	for n > 0 {
		here := min(n, blockKeys-int(k.Sequence%blockKeys))
		if b := s.blocks[blockOf(&k)]; b != nil {
			for i := range here {
				if b.has(k.Sequence + uint64(i)) {
					return true
				}
			}
		}
		k.Sequence += uint64(here)
		n -= here
	}
	return false
}
