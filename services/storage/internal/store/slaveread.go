package store

import "github.com/tandemlog/tandem/services/storage/internal/derived/queue"

// SlaveReads says when a master sends readers to its slaves; the zero value is never.
type SlaveReads struct {
	// Cached is how much of the end of the log is taken to be in memory, bytes.
	Cached int64
	Slaves func() []SlaveLog
}

// SlaveLog is the range of the log, [From, To), that a slave serves at its gRPC address.
type SlaveLog struct {
	Address  string
	From, To int64
}

// SlaveHint names a slave that has the next messages of a queue, and the queue offset at which to come back.
type SlaveHint struct {
	Address string
	Until   int64
}

// slaveHints names the slaves at which a reader of old messages should go on. The reader comes back in the middle of
// the cached range, so that a reader as fast as the writers does not change nodes all the time.
func (s *Store) slaveHints(q *queue.Queue, r *GetResult, readable int64) (hints []SlaveHint) {
	o, last := s.o.SlaveReads, r.Records[len(r.Records)-1].Offset
	if o.Slaves == nil || readable-last <= o.Cached || s.gate.CheckWritable() != nil {
		return nil
	}
	for _, slave := range o.Slaves() {
		if last < slave.From || last >= slave.To {
			continue
		}
		// Changing nodes pays only for more than the next answer.
		_, until, err := s.bounds(q, min(slave.To, readable-o.Cached/2))
		if err == nil && until > r.Next+int64(len(r.Records)) {
			hints = append(hints, SlaveHint{slave.Address, until})
		}
	}
	return hints
}
