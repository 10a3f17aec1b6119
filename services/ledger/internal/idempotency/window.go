package idempotency

import (
	"encoding/binary"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// longRuns is what part of the window's size the runs may number that are older than its last entries.
const longRuns = 8

// window knows the keys of the committed entries after start, up to applied: the keys of the last size entries, and
// older keys while they take little room. So an appender that waits while streams fill the log stays in the window.
type window struct {
	size    raft.Index
	start   raft.Index
	applied raft.Mark
	runs
}

func newWindow(size int) *window {
	w := &window{size: raft.Index(size)}
	w.restart(raft.Mark{Index: raft.NoIndex, Term: raft.NoTerm})
	return w
}

// restart forgets everything: the window begins after m.
func (w *window) restart(m raft.Mark) {
	w.start, w.applied, w.runs = m.Index, m, newRuns()
}

// pass notes that the next entry was looked at; key is nil where it has none.
func (w *window) pass(m raft.Mark, key *Key) {
	w.applied = m
	if key != nil {
		w.add(key, m.Index)
	}
	w.shrink()
}

// shrink forgets what the window is too small for.
func (w *window) shrink() {
	for live := w.live(); len(live) > int(w.size/longRuns) && live[0].last() <= w.applied.Index-w.size; live = w.live() {
		w.start = w.drop()
	}
}

const (
	keysMagic  = "TDMKEYS2"
	keysHeader = 36
	keySize    = 36

	// Version 0.1.0 saved each key by itself.
	singlesMagic = "TDMKEYS1"
	singleSize   = 32
)

var errKeys = errdefs.New(errdefs.DataLoss, "KEYS_CORRUPT", "the file of keys is not what was written")

// encode makes the content of tandem/keys.
func (w *window) encode() []byte {
	live := w.live()
	b := make([]byte, 0, keysHeader+len(live)*keySize)
	b = append(b, keysMagic...)
	for _, n := range []int64{int64(w.start), int64(w.applied.Index), int64(w.applied.Term)} {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	b = binary.BigEndian.AppendUint32(b, uint32(len(live)))
	for i := range live {
		b = append(b, live[i].Client[:]...)
		b = binary.BigEndian.AppendUint64(b, live[i].Sequence)
		b = binary.BigEndian.AppendUint64(b, uint64(live[i].index))
		b = binary.BigEndian.AppendUint32(b, uint32(live[i].count))
	}
	return b
}

// decode takes over the content of tandem/keys; after an error the window is as it was.
func (w *window) decode(b []byte) error {
	size := keySize
	if len(b) < keysHeader {
		return errKeys.With("field", "magic")
	}
	switch string(b[:8]) {
	case keysMagic:
	case singlesMagic:
		size = singleSize
	default:
		return errKeys.With("field", "magic")
	}
	n := func(at int) int64 { return int64(binary.BigEndian.Uint64(b[at:])) }
	start, applied := raft.Index(n(8)), raft.Mark{Index: raft.Index(n(16)), Term: raft.Term(n(24))}
	count := int(binary.BigEndian.Uint32(b[32:]))
	switch {
	case start < raft.NoIndex || applied.Index < start || applied.Term < raft.NoTerm:
		return errKeys.With("field", "index")
	case len(b) != keysHeader+count*size:
		return errKeys.With("field", "count").With("count", count)
	}
	all := newRuns()
	last := start
	for at := keysHeader; at < len(b); at += size {
		key, index, more := Key{Client(b[at : at+16]), binary.BigEndian.Uint64(b[at+16:])}, raft.Index(n(at+24)), raft.Index(1)
		if size == keySize {
			more = raft.Index(binary.BigEndian.Uint32(b[at+32:]))
		}
		if index <= last || more < 1 || more > blockKeys || index+more-1 > applied.Index {
			return errKeys.With("field", "index").With("index", index)
		}
		for range more {
			all.add(&key, index)
			last = index
			index++
			key.Sequence++
		}
	}
	w.start, w.applied, w.runs = start, applied, all
	return nil
}
