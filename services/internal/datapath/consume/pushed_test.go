package consume

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// pushingStorage has one queue, whose filter passes the offsets that are no multiple of 3.
type pushingStorage struct {
	*pushedRecords
	t          *testing.T
	now        time.Time
	wish, end  int64
	epoch      uint64
	epochStart int64
}

const pushedTags = "some"

var pushedQueue = queueName{"orders", 2}

func newPushingStorage(t *testing.T) *pushingStorage {
	s := &pushingStorage{pushedRecords: newPushedRecords(), t: t, now: time.Now(), epoch: 1}
	s.begin("master")
	return s
}

func (s *pushingStorage) takeWishes() {
	for _, w := range s.nextRequest(false).GetWishes() {
		s.wish = int64(w.GetId())
	}
}

// grow reports more messages, with their records if it has a wish.
func (s *pushingStorage) grow(count int64, size int) {
	read := &storagev1.GetResponse{NextQueueOffset: s.end + count, EpochId: s.epoch}
	for offset := s.end; offset < s.end+count; offset++ {
		if offset%3 != 0 {
			read.Records = append(read.Records, recordAt(offset, size))
		}
	}
	page := &storagev1.FollowQueuesResponse{Queues: []*storagev1.Queue{
		{Topic: "other"}, {Topic: pushedQueue.topic, QueueId: pushedQueue.id, MaxQueueOffset: s.end + count},
	}}
	if s.wish != 0 {
		page.Records = []*storagev1.PushedRecords{{Queue: 1, WishId: uint64(s.wish), QueueOffset: s.end, Read: read}}
	}
	s.end += count
	s.add(page, s.now)
}

func (s *pushingStorage) pull(offset int64, most int32) *storagev1.GetResponse {
	return s.read("master", pushedRequest(offset, most), s.now)
}

func pushedRequest(offset int64, most int32) *storagev1.GetRequest {
	return &storagev1.GetRequest{
		Topic: pushedQueue.topic, QueueId: pushedQueue.id, TagFilter: pushedTags, QueueOffset: offset,
		MaxMessages: most, MaxBytes: 1 << 20,
	}
}

func recordAt(offset int64, size int) []byte {
	host := netip.MustParseAddrPort("127.0.0.1:1")
	raw := record.Append(nil, &record.Draft{Topic: "T", Body: make([]byte, size), BornHost: host, StoreHost: host}, false)
	record.Stamp(raw, offset, 0, 0)
	return raw
}

// A pull that took the end of the last push for the end of the queue would wait, although a message is there.
func TestAPushedAnswerNamesTheEndOfALaterNoticeWithoutRecords(t *testing.T) {
	s := newPushingStorage(t)
	s.expect(pushedQueue, pushedTags, 0, s.now)
	s.takeWishes()
	s.grow(1, 10) // The filter does not pass this message.
	s.wish = 0
	s.grow(1, 10)
	if got := s.pull(0, 32); got.GetNextQueueOffset() != 1 || got.GetMaxQueueOffset() != 2 {
		t.Errorf("the pull gets %v, want the next offset 1 in a queue that ends at 2", got)
	}
}

// Wishes are late and end, epochs change, and time passes. An answer must still be what a read would have returned.
func TestPushedRecordsAnswerAsAReadWouldAndStayBounded(t *testing.T) {
	served := 0
	for seed := range uint64(30) {
		s, random := newPushingStorage(t), rand.New(rand.NewPCG(seed, 0))
		for range 500 {
			s.now = s.now.Add(time.Duration(random.IntN(40)) * time.Millisecond)
			switch random.IntN(40) {
			case 0:
				s.wish = 0
			case 1:
				s.epoch, s.epochStart = s.epoch+1, s.end
			case 2, 3, 4, 5, 6, 7, 8, 9:
				s.takeWishes()
			}
			s.grow(1+random.Int64N(4), random.IntN(16<<10))
			offset, most := max(0, s.end-random.Int64N(12)), 1+random.Int32N(5)
			if got := s.pull(offset, most); got != nil {
				s.checkAnswer(got, offset, most)
				served++
			}
			s.expect(pushedQueue, pushedTags, s.end, s.now)
			if s.bytes > pushedMemory || len(s.queues[pushedQueue].pushes) > len(s.order) {
				t.Fatalf("seed %d: %d bytes in %d pushes", seed, s.bytes, len(s.order))
			}
		}
	}
	if served < 2000 {
		t.Errorf("only %d pulls were served", served)
	}
}

func (s *pushingStorage) checkAnswer(got *storagev1.GetResponse, offset int64, most int32) {
	var have, want []int64
	for _, raw := range got.GetRecords() {
		var v record.View
		testkit.Must(s.t, record.Decode(raw, &v))
		have = append(have, v.QueueOffset)
	}
	next := got.GetNextQueueOffset()
	for at := offset; at < next; at++ {
		if at%3 != 0 {
			want = append(want, at)
		}
	}
	found := got.GetStatus() == storagev1.GetStatus_GET_STATUS_FOUND
	if !slices.Equal(have, want) || next <= offset || next > s.end || len(have) > int(most) || found != (len(have) > 0) ||
		got.GetEpochId() != s.epoch && next > s.epochStart || got.GetEpochId() == s.epoch && offset < s.epochStart {
		s.t.Fatalf("a pull of %d at %d gets %v up to %d, in the epoch %d", most, offset, have, next, got.GetEpochId())
	}
}

func TestPushedRecordsServeOnlyTheirStorageFilterAndTime(t *testing.T) {
	s := newPushingStorage(t)
	s.expect(pushedQueue, pushedTags, 0, s.now)
	s.takeWishes()
	s.grow(3, 10)
	unfiltered := pushedRequest(0, 32)
	unfiltered.TagFilter = ""
	if s.pull(0, 32) == nil || s.read("slave", pushedRequest(0, 32), s.now) != nil ||
		s.read("master", unfiltered, s.now) != nil ||
		s.read("master", pushedRequest(0, 32), s.now.Add(readAheadTTL+1)) != nil {
		t.Error("the records serve a wrong pull, or not the right one")
	}
	// Records that were under way with the old filter must not pass for all records.
	s.expect(pushedQueue, "", 3, s.now)
	s.grow(3, 10)
	if unfiltered.QueueOffset = 3; s.read("master", unfiltered, s.now) != nil {
		t.Error("filtered records serve a pull without a filter")
	}
	s.expireWishes(s.now.Add(2 * wishLife))
	if s.takeWishes(); s.wish != 0 || len(s.queues) > 0 {
		t.Error("a wish has outlived its consumer")
	}
}
