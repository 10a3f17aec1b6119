package shape

import (
	"encoding/binary"
	"strings"
)

// A unit of timerlog/: length, previous unit, flags, time of writing, due after that, offset and size of the record, hash, 0.
const (
	timerUnit  = 52
	timerBlank = 16 // at the end of a file
)

// countTimed counts the timer's messages: the messages in its log that are not due before the second that it reads
// next, and the messages in its queue that are not in its log yet.
func (s *store) countTimed() error {
	if !s.sub(queuesDir).has(timerTopic) {
		return nil
	}
	check, err := s.sub(configDir).read("timercheck")
	if err != nil {
		return err
	}
	var now int64 // ms: what was due before is delivered
	if len(check) >= 8 {
		now = int64(binary.BigEndian.Uint64(check))
	}
	last, err := s.timerLog(now)
	if err != nil {
		return err
	}
	return s.each(timerTopic, func(_ int32, q *queue, first int64) error {
		next, err := q.from(first, last+1)
		if err != nil {
			return err
		}
		s.Waiting.Timed += q.max - next
		return nil
	})
}

// timerLog counts the messages of timerlog/ that wait, and returns the log offset of the last one that it has; -1: none.
func (s *store) timerLog(now int64) (last int64, err error) {
	pops, err := s.popHashes()
	if err != nil {
		return -1, err
	}
	log, err := openRow(s.sub("timerlog"))
	if err != nil {
		return -1, err
	}
	defer log.close()
	last = -1
	b := make([]byte, timerUnit<<10)
	for _, f := range log.files {
		end := f.end() - timerBlank
		for at := f.start; at+timerUnit <= end; {
			part := b[:min(int64(len(b)), (end-at)/timerUnit*timerUnit)]
			if _, err := log.readAt(part, at); err != nil {
				return last, err
			}
			at += int64(len(part))
			for ; len(part) > 0; part = part[timerUnit:] {
				flags := binary.BigEndian.Uint32(part[12:])
				if binary.BigEndian.Uint32(part) != timerUnit || flags&^0xF != 0 {
					at = end // nothing more in this file
					break
				}
				due := int64(binary.BigEndian.Uint64(part[16:])) + int64(int32(binary.BigEndian.Uint32(part[24:])))
				offset := int64(binary.BigEndian.Uint64(part[28:]))
				last = max(last, offset)
				count := &s.Waiting.Timed
				if pops[binary.BigEndian.Uint32(part[40:])] {
					count = &s.Waiting.Popped
				}
				switch {
				case due < now, offset < s.log.first():
				case flags&4 != 0: // takes one back that waits
					*count = max(*count-1, 0)
				default:
					*count++
				}
			}
		}
	}
	return last, nil
}

// popHashes returns the hashes of pop's topics, whose receipts wait in the timer too.
func (s *store) popHashes() (map[uint32]bool, error) {
	topics, err := Topics(s.fsys, s.path)
	all := map[uint32]bool{}
	for topic := range topics {
		if strings.HasPrefix(topic, popPrefix) {
			var hash uint32 // String.hashCode; the name is ASCII
			for _, c := range []byte(topic) {
				hash = 31*hash + uint32(c)
			}
			all[hash] = true
		}
	}
	return all, err
}
