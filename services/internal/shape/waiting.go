package shape

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// Topics in which RocketMQ keeps what it has to deliver later.
const (
	delayTopic = rocketmq.TopicSchedule
	timerTopic = rocketmq.TopicTimer
	halfTopic  = rocketmq.TopicTransactionHalf
	opTopic    = rocketmq.TopicTransactionOp
	popPrefix  = rocketmq.RevivePrefix

	transGroup = "CID_RMQ_SYS_TRANS"
	popGroup   = rocketmq.ReviveGroup
)

// Waiting counts the messages that wait according to RocketMQ's progress files. In a folder that Tandem was the last
// to use it is empty: see Status.
type Waiting struct {
	Delayed int64 `json:"delayed"` // of a delay level, retries of consumers among them
	Timed   int64 `json:"timed"`   // of the timer
	Half    int64 `json:"half"`    // of transactions that were not ended
	Popped  int64 `json:"popped"`  // records about messages that were handed out by pop
}

// Total is all of them.
func (w Waiting) Total() int64 { return w.Delayed + w.Timed + w.Half + w.Popped }

// String names those that there are.
func (w Waiting) String() string {
	var parts []string
	for _, p := range []struct {
		n    int64
		what string
	}{
		{w.Delayed, "delayed (retries of consumers too)"}, {w.Timed, "timed"}, {w.Half, "of open transactions"}, {w.Popped, "records of pop"},
	} {
		if p.n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", p.n, p.what))
		}
	}
	return strings.Join(parts, ", ")
}

// PopProgress returns the offset of the last record that RocketMQ has dealt with, for each queue of a revive topic in
// the folder root.
func PopProgress(fsys vfs.FS, root, topic string) (map[int64]int64, error) {
	done, err := (&store{dir: dir{fsys, root}}).consumed(popGroup)
	return done[topic], err
}

// countWaiting counts what lies in the queues after what RocketMQ has noted as done.
func (s *store) countWaiting() error {
	if s.Own {
		return nil
	}
	for _, count := range []func() error{s.countDelayed, s.countTimed, s.countHalf, s.countPopped} {
		if err := count(); err != nil {
			return err
		}
	}
	return nil
}

// each calls visit for the queues of a topic, with the first unit whose record the log still has.
func (s *store) each(topic string, visit func(id int32, q *queue, first int64) error) error {
	if !s.sub(queuesDir).has(topic) {
		return nil
	}
	ids, err := s.sub(queuesDir).queuesOf(topic)
	if err != nil {
		return err
	}
	for _, d := range ids {
		q, err := openQueue(d)
		if err == nil {
			var first int64
			if first, err = q.from(q.min, s.log.first()); err == nil {
				err = visit(d.id, q, first)
			}
			q.close()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *store) countDelayed() error {
	var done map[int64]int64 // next unit of each level
	if err := s.sub(configDir).table("delayOffset.json", func(r *fastjson.Reader) (err error) {
		done = map[int64]int64{}
		return r.Object(func(key []byte) error {
			if string(key) != "offsetTable" {
				return r.Skip()
			}
			done, err = numbers(r)
			return err
		})
	}); err != nil {
		return err
	}
	return s.each(delayTopic, func(id int32, q *queue, first int64) error {
		next := max(first, done[int64(id)+1])
		s.Waiting.Delayed += max(q.max-next, 0)
		return nil
	})
}

// consumed returns how far a group has come in the queues of its topics, by topic.
func (s *store) consumed(group string) (map[string]map[int64]int64, error) {
	return s.offsets("@" + group)
}

// countPopped counts the receipts of pop that its own consumer has not dealt with.
func (s *store) countPopped() error {
	infos, err := s.sub(queuesDir).list()
	if err != nil {
		return err
	}
	for _, info := range infos {
		if !strings.HasPrefix(info.Name, popPrefix) {
			continue
		}
		done, err := s.consumed(popGroup)
		if err != nil {
			return err
		}
		const receipt = 'c'*31 + 'k' // hash of the tag "ck"; acknowledgements have others
		if err := s.each(info.Name, func(id int32, q *queue, first int64) error {
			if last, ok := done[info.Name][int64(id)]; ok { // unlike other groups, not the next one
				first = max(first, last+1)
			}
			for i := first; i < q.max; i++ {
				u, err := q.unit(i)
				if err != nil {
					return err
				}
				if u.tags == receipt {
					s.Waiting.Popped++
				}
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}

// countHalf counts the half messages behind the check loop's place that no op record names.
func (s *store) countHalf() error {
	if !s.sub(queuesDir).has(halfTopic) {
		return nil
	}
	done, err := s.consumed(transGroup)
	if err != nil {
		return err
	}
	ended := map[[2]int64]bool{} // queue and offset in it
	if err := s.each(opTopic, func(id int32, q *queue, first int64) error {
		for i := max(first, done[opTopic][int64(id)]); i < q.max; i++ {
			u, err := q.unit(i)
			if err != nil {
				return err
			}
			body, err := s.body(u)
			if err != nil {
				return err
			}
			for _, n := range offsets(body) {
				ended[[2]int64{int64(id), n}] = true
			}
		}
		return nil
	}); err != nil {
		return err
	}
	return s.each(halfTopic, func(id int32, q *queue, first int64) error {
		for i := max(first, done[halfTopic][int64(id)]); i < q.max; i++ {
			if !ended[[2]int64{int64(id), i}] {
				s.Waiting.Half++
			}
		}
		return nil
	})
}

// offsets reads the body of an op record: numbers, with a comma after each from 5.1 on.
func offsets(body []byte) (all []int64) {
	for text := range strings.SplitSeq(string(body), ",") {
		var n int64
		if _, err := fmt.Sscan(text, &n); err == nil {
			all = append(all, n)
		}
	}
	return all
}

// body reads the body of the record that a unit names.
func (s *store) body(u unit) ([]byte, error) {
	const most = 1 << 20
	if u.size < 92 || u.size > most {
		return nil, nil
	}
	b := make([]byte, u.size)
	if ok, err := s.log.readAt(b, u.offset); err != nil || !ok {
		return nil, err
	}
	at := 84 // of the body's length, with hosts of 4 bytes
	for _, long := range []byte{0x10, 0x20} {
		if b[39]&long != 0 {
			at += 12
		}
	}
	n := int(binary.BigEndian.Uint32(b[at:]))
	at += 4
	if n < 0 || n > len(b)-at {
		return nil, nil
	}
	return b[at : at+n], nil
}
