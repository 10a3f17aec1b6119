package rpc

import (
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/packedbatch"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
)

// Sizes, bytes.
const (
	// readAheadMemory bounds the groups of all streams that wait for their session. A further one stays unread.
	readAheadMemory = 64 << 20
	// decodedMessageCost is what a decoded message takes beside its bytes, with its send.
	decodedMessageCost = 320
	// joinedBytes bounds the groups that are appended as one.
	joinedBytes = 256 << 10
)

// groupReader passes the groups of a stream to their session. While that waits for room in the log, the stream is still
// read: a send's time counts from its decoding, so one that has waited in the socket would be stored in vain.
type groupReader struct {
	session *sendSession
	decoder sendgroup.Decoder

	appender sync.WaitGroup // has the goroutine that appends the waiting groups.
	mu       sync.Mutex
	waiting  []readGroup // Its first groups stay until they are appended.
}

// readGroup is a group that owns its bytes.
type readGroup struct {
	sends           []*sendgroup.Send
	bytes, messages int
}

func (g readGroup) memory() int64 {
	return min(int64(g.bytes+g.messages*decodedMessageCost), readAheadMemory)
}

// take checks the form of a group, and has it appended. It keeps none of the encoded bytes.
func (r *groupReader) take(encoded []byte) error {
	s := r.session
	count, number := sendgroup.PeekCountAndFirstSend(encoded)
	switch {
	case count <= sendgroup.MaxMessages:
		if r.hasWaiting() || s.service.store.IsCrowded() {
			return r.enqueue(encoded, count)
		}
	case count > s.service.MaxBatch: // It is not decoded, as that would take the memory that the limit saves.
		err := errdefs.Invalid("messages", "%d messages, a batch has 1 to %d", count, s.service.MaxBatch)
		s.answer([]sendgroup.Outcome{{SendNumber: number, Err: err}})
		return nil
	default:
		r.appender.Wait()
		if err := s.service.unpacking.Acquire(s.ctx, packedbatch.Weight(count)); err != nil {
			return err
		}
		defer s.service.unpacking.Release(packedbatch.Weight(count))
	}
	defer r.decoder.Release()
	group, err := r.decoder.Decode(encoded, time.Now())
	if err == nil {
		s.Append(group)
	}
	return err
}

func (r *groupReader) hasWaiting() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.waiting) > 0
}

func (r *groupReader) enqueue(encoded []byte, messages int) (err error) {
	came, g, s := time.Now(), readGroup{bytes: len(encoded), messages: messages}, r.session
	if err := s.readAhead.Acquire(s.ctx, g.memory()); err != nil {
		return err
	}
	if g.sends, err = r.decoder.Decode(slices.Clone(encoded), came); err != nil {
		s.readAhead.Release(g.memory())
		return err
	}
	r.decoder.Keep()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.waiting = append(r.waiting, g); len(r.waiting) == 1 {
		r.appender.Go(r.appendWaiting)
	}
	return nil
}

// appendWaiting joins small groups, as each group waits for a turn of its own.
func (r *groupReader) appendWaiting() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.waiting) > 0 {
		var joined readGroup
		var count int
		var memory int64
		for _, g := range r.waiting {
			joined.bytes, joined.messages = joined.bytes+g.bytes, joined.messages+g.messages
			if count > 0 && (joined.bytes > joinedBytes || joined.messages > sendgroup.MaxMessages) {
				break
			}
			joined.sends, count, memory = append(joined.sends, g.sends...), count+1, memory+g.memory()
		}
		r.mu.Unlock()
		r.session.Append(joined.sends)
		r.session.readAhead.Release(memory)
		r.mu.Lock()
		clear(r.waiting[:count])
		r.waiting = r.waiting[count:]
	}
}
