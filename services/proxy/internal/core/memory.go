package core

import (
	"sync"
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/rocketmq/compression"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
)

// A receive never waits for memory while it holds a lease, as other members could use those messages. It gives the lease
// back, waits as a parked receive does, and then looks again with the memory in hand.

// receiveMemory is what the reads of one receive at all broker groups have in common.
type receiveMemory struct {
	share *overload.Share
	// lack is what a read has found no memory for, or nil.
	lack atomic.Pointer[lack]

	mu      sync.Mutex
	claimed overload.Reservation // is what the receive has waited for. The first read takes it over.
}

// lack is the next message at a broker group.
type lack struct {
	source *overload.Source
	bytes  int64
}

// takeClaimed leaves a claim that still waits. The read may be a late one at another broker group, and the parked receive
// would then never be woken.
func (m *receiveMemory) takeClaimed() overload.Reservation {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.claimed.IsWaiting() {
		return m.share.Reserve()
	}
	taken := m.claimed
	m.claimed = m.share.Reserve()
	return taken
}

func (m *receiveMemory) await(l *lack, granted func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.claimed.Await(l.source, l.bytes, granted)
}

func (m *receiveMemory) isGranted() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.claimed.IsWaiting()
}

func (m *receiveMemory) releaseClaimed() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.claimed.Release()
}

// batchMemory is the coordinator.Memory of a read at one broker group.
type batchMemory struct {
	overload.Reservation
	receive *receive // A wait may pass to a later receive, so its memory is looked up only for a read.
	source  *overload.Source
	isInUse bool
}

// Widen implements coordinator.Memory.
func (m *batchMemory) Widen(has, most int64) int64 {
	if !m.isInUse {
		m.Reservation, m.isInUse = m.receive.memory.takeClaimed(), true
	}
	return m.Reservation.Widen(m.source, has, most)
}

// Ensure implements coordinator.Memory.
func (m *batchMemory) Ensure(n int64) bool { return m.ensure(m.source, n) }

func (m *batchMemory) ensure(from *overload.Source, n int64) bool {
	has := m.Reservation.Ensure(from, n)
	if !has {
		m.receive.memory.lack.Store(&lack{m.source, n})
	}
	return has
}

// Release implements coordinator.Memory.
func (m *batchMemory) Release() {
	m.Reservation.Release()
	m.isInUse = false
}

// fit decompresses the bodies that gRPC clients cannot, and keeps the messages for which there is then memory. It
// leaves exactly their bytes reserved.
func (m *batchMemory) fit(b *coordinator.Batch) {
	m.Keep(m.Bytes())
	var kept, later int64
	for _, d := range b.Messages {
		later += int64(d.GetSize())
	}
	for i, d := range b.Messages {
		later -= int64(d.GetSize())
		plain := m.receive.c.decompress(d)
		size := int64(d.GetSize()) + int64(len(plain))
		if all := kept + size + later; m.Reservation.Widen(nil, 0, all) < all {
			if i == 0 && m.ensure(nil, size) {
				i, kept = 1, replaceBody(d, plain)
			}
			b.Truncate(i)
			break
		}
		kept += replaceBody(d, plain)
	}
	m.Keep(kept)
}

// decompress returns the plain body of a message, or nil if the message stays as it is. The size of a plain body is
// not known before, so only a few large ones are made at a time. Small ones do not wait for them.
func (c *Core) decompress(d coordinator.Delivery) []byte {
	body, sysFlag := d.GetMessage().GetBody(), d.GetMessage().GetSysFlag()
	if sysFlag&record.SysFlagCompressed == 0 || compression.IsGzip(body, sysFlag) {
		return nil
	}
	if plain, ok := compression.UndoWithin(body, sysFlag, overload.LargeBody); ok {
		return plain
	}
	c.decompressions <- struct{}{}
	defer func() { <-c.decompressions }()
	if plain, ok := compression.Undo(body, sysFlag); ok {
		return plain
	}
	return nil
}

// replaceBody gives a message its plain body, unless that is nil, and returns the message's size.
func replaceBody(d coordinator.Delivery, plain []byte) int64 {
	if m := d.GetMessage(); plain != nil {
		d.Size += int32(len(plain) - len(m.GetBody()))
		m.Body, m.SysFlag = plain, m.GetSysFlag()&^record.SysFlagCompressed
	}
	return int64(d.GetSize())
}
