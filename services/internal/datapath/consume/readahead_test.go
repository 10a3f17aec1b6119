package consume

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// remoteQueue is one queue of a storage in another process. A nil record is one that the filter passes over.
type remoteQueue struct {
	*readAhead
	records [][]byte
	damaged int64 // the offset at which reads fail; 0: none
	calls   int
}

var errDamaged = errors.New("a record is damaged")

func newRemoteQueue(count int, bodySize func() int) *remoteQueue {
	b, host := &remoteQueue{readAhead: newReadAhead(1 << 30), records: make([][]byte, count)},
		netip.MustParseAddrPort("127.0.0.1:1")
	for i := range b.records {
		if size := bodySize(); size >= 0 {
			draft := &record.Draft{Topic: "T", Body: make([]byte, size), BornHost: host, StoreHost: host}
			b.records[i] = record.Append(nil, draft, false)
			record.Stamp(b.records[i], int64(i), 0, 0)
		}
	}
	return b
}

func small() int { return 10 }

// get answers by the storage's rules.
func (b *remoteQueue) get(req *storagev1.GetRequest, _ Padding) (ReadResult, error) {
	b.calls++
	resp := &storagev1.GetResponse{NextQueueOffset: req.GetQueueOffset(), MaxQueueOffset: int64(len(b.records))}
	for size := 0; resp.GetNextQueueOffset() < resp.GetMaxQueueOffset(); resp.NextQueueOffset++ {
		raw, count := b.records[resp.GetNextQueueOffset()], len(resp.GetRecords())
		if raw == nil {
			continue
		}
		size += len(raw)
		if count > 0 && (count == int(req.GetMaxMessages()) || size > int(req.GetMaxBytes()) ||
			!limitsOf(req).spans(resp.GetRecords()[0], raw)) {
			break
		}
		if b.damaged > 0 && resp.GetNextQueueOffset() == b.damaged {
			return ReadResult{}, errDamaged
		}
		resp.Records = append(resp.Records, raw)
	}
	return ReadResult{GetResponse: resp}, nil
}

func pullAt(offset int64) *storagev1.GetRequest {
	return &storagev1.GetRequest{Topic: "T", QueueOffset: offset, MaxMessages: 32, MaxBytes: 256 << 10}
}

// pull makes so many pulls from an offset, or fewer if one fails, and returns the next offset.
func (b *remoteQueue) pull(by *coordinator.Serving, offset int64, pulls int) int64 {
	for range pulls {
		got, err := b.read(context.Background(), by, pullAt(offset), Padding{}, b.get)
		if err != nil {
			break
		}
		offset = got.GetNextQueueOffset()
	}
	return offset
}

func kibibyte() int { return 1 << 10 }

func TestOnlyAQuickRunGetsLongReads(t *testing.T) {
	const short, long = smallReadMessages, largeReadMessages
	for name, tc := range map[string]struct {
		pull        int32
		call, pause time.Duration
		want        []int32 // the messages for which the first calls ask
	}{
		"usual pulls":                  {32, 0, 0, []int32{32, short, long, long}},
		"usual pulls, a slow storage":  {32, largeReadTimePerSlot, 0, []int32{32, short, short, short}},
		"usual pulls, a slow consumer": {32, 0, largeReadTimePerSlot / 4, []int32{32, short, short, short}},
		"wide pulls":                   {256, 0, 0, []int32{256, long, long}},
		"wide pulls, a slow storage":   {256, largeReadTimePerSlot, 0, []int32{256, 256, 256}},
		"wide pulls, a slow consumer":  {256, 0, largeReadTimePerSlot, []int32{256, 256, 256}},
	} {
		synctest.Test(t, func(t *testing.T) {
			b, by, req := newRemoteQueue(3000, kibibyte), new(coordinator.Serving), pullAt(0)
			var asked []int32
			get := func(req *storagev1.GetRequest, _ Padding) (ReadResult, error) {
				asked = append(asked, req.GetMaxMessages())
				<-time.After(tc.call)
				return b.get(req, Padding{})
			}
			for req.MaxMessages = tc.pull; len(asked) < len(tc.want); <-time.After(tc.pause) {
				got, err := b.read(t.Context(), by, req, Padding{}, get)
				if err != nil || len(got.GetRecords()) > int(tc.pull) || got.RecordBytes() > int(req.GetMaxBytes()) {
					t.Fatalf("%s: %d records of %d bytes, %v", name, len(got.GetRecords()), got.RecordBytes(), err)
				}
				req.QueueOffset = got.GetNextQueueOffset()
			}
			if !slices.Equal(asked, tc.want) {
				t.Errorf("%s: the calls ask for %v, want %v", name, asked, tc.want)
			}
		})
	}
}

func TestLongReadsKeepTheBoundAndLeavePlaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newRemoteQueue(2000, kibibyte)
		for range maxSlots {
			b.pull(new(coordinator.Serving), 0, 11) // into its second read ahead
		}
		held, byPlaces := 0, map[int]int{}
		b.mu.Lock()
		for _, r := range b.series {
			held += (&ReadResult{GetResponse: r.bufferedRecords}).RecordBytes()
			byPlaces[r.bufferSlots]++
		}
		b.mu.Unlock()
		if held > 16<<20 || byPlaces[largeReadSlots] != 12 || byPlaces[1] != 16 {
			t.Errorf("%d bytes are held, and the runs by their places are %v", held, byPlaces)
		}
		<-time.After(readAheadTTL + 2*maxPullGap)
		synctest.Wait()
		if holding, runs := b.size(); holding != 0 || runs != 0 {
			t.Errorf("%d places are held, and %d runs are left", holding, runs)
		}
	})
}

func TestAProcessWithLittleMemoryReadsLessAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newRemoteQueue(2000, kibibyte)
		b.readAhead = newReadAhead(48 << 20)
		for range maxSlots {
			b.pull(new(coordinator.Serving), 0, 2)
		}
		if slots, _ := b.size(); slots != 12 {
			t.Errorf("%d slots are held", slots)
		}
	})
}

func TestEachAnswerIsTheStoragesOwn(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			random, by := rand.New(rand.NewPCG(seed, 1)), new(coordinator.Serving)
			b := newRemoteQueue(2000, func() int { return random.IntN(3000) - 1000 })
			for offset := int64(0); offset < 2000; {
				req := pullAt(offset)
				req.MaxMessages, req.MaxBytes = 1+random.Int32N(40), 1+random.Int32N(60_000)
				if seed%2 == 1 {
					req.MaxMessages, req.MaxBytes = 8*req.GetMaxMessages(), 8*req.GetMaxBytes()
				}
				want, _ := b.get(req, Padding{})
				got, err := b.read(t.Context(), by, req, Padding{}, b.get)
				if err != nil || !proto.Equal(got.GetResponse, want.GetResponse) && !endsARead(got, want) {
					t.Fatalf("seed %d, offset %d: %d records up to %d, want %d up to %d: %v", seed, offset,
						len(got.GetRecords()), got.GetNextQueueOffset(), len(want.GetRecords()), want.GetNextQueueOffset(), err)
				}
				offset = got.GetNextQueueOffset()
				if random.IntN(30) == 0 {
					offset = max(0, offset-random.Int64N(50)) // a seek
				}
			}
		})
	}
}

// endsARead reports whether got is a shorter form of want, as the last part of a read ahead may be.
func endsARead(got, want ReadResult) bool {
	n := len(got.GetRecords())
	if n == 0 || n >= len(want.GetRecords()) {
		return false
	}
	short, _, err := splitRecords(want.GetResponse, &storagev1.GetRequest{MaxMessages: int32(n), MaxBytes: largeReadBytes})
	return err == nil && proto.Equal(got.GetResponse, short)
}

// After a truncation the same offsets name other messages.
func TestNothingThatWasReadBeforeACheckIsUsedAfterIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newRemoteQueue(1000, small)
		offset := b.pull(new(coordinator.Serving), 0, 3)
		b.records = newRemoteQueue(1000, func() int { return 500 }).records
		got, err := b.read(t.Context(), new(coordinator.Serving), pullAt(offset), Padding{}, b.get)
		if err != nil || len(got.GetRecords()[0]) < 500 {
			t.Errorf("got a record of the old log: %v", err)
		}
	})
}

func TestAConsumerGetsAllMessagesBeforeADamagedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newRemoteQueue(1000, small)
		b.damaged = 5 * 32
		if end := b.pull(new(coordinator.Serving), 0, 10); end != b.damaged {
			t.Errorf("the pulls have ended at %d", end)
		}
	})
}

func TestASlowConsumerIsNotReadAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, by, offset := newRemoteQueue(1000, small), new(coordinator.Serving), int64(0)
		for range 5 {
			offset = b.pull(by, offset, 1)
			<-time.After(maxPullGap + 1)
		}
		if b.calls != 5 {
			t.Errorf("%d calls for 5 pulls", b.calls)
		}
	})
}

func TestWhatIsReadAheadIsBoundedAndFreed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newRemoteQueue(1000, small)
		for range 3 * maxSlots {
			b.pull(new(coordinator.Serving), 0, 3)
		}
		want := 2*maxSlots + 3*2*maxSlots
		if holding, _ := b.size(); holding != maxSlots || b.calls != want {
			t.Errorf("%d queues hold messages after %d calls, want %d after %d", holding, b.calls, maxSlots, want)
		}
		<-time.After(readAheadTTL + 2*maxPullGap)
		synctest.Wait()
		if holding, runs := b.size(); holding != 0 || runs != 0 {
			t.Errorf("%d queues hold messages, and %d runs are left", holding, runs)
		}
	})
}

func TestConsumersThatHaveLeftGiveWayToABusyOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, by := newRemoteQueue(1000, small), new(coordinator.Serving)
		for range maxSlots {
			b.pull(new(coordinator.Serving), 0, 3)
		}
		offset := b.pull(by, 0, 2)
		<-time.After(maxPullGap + 1)
		b.calls = 0
		if b.pull(by, offset, 17); b.calls != 2 {
			t.Errorf("%d calls for 17 pulls", b.calls)
		}
	})
}

func (b *remoteQueue) size() (holding, runs int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.usedBufferSlots, len(b.series)
}

func TestOnlyWhatWasReadAheadIsHandedOutAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, by := newRemoteQueue(4*smallReadMessages, small), new(coordinator.Serving)
		offset := b.pull(by, 0, 2)
		if _, ok := b.readBuffered(new(coordinator.Serving), pullAt(offset), Padding{}); ok {
			t.Error("records from before a check are handed out")
		}
		for {
			got, ok := b.readBuffered(by, pullAt(offset), Padding{})
			if !ok {
				break
			}
			offset += int64(len(got.GetRecords()))
		}
		if holding, runs := b.size(); offset != 32+smallReadMessages || holding != 0 || runs != 1 {
			t.Errorf("at the offset %d, %d of %d runs hold records", offset, holding, runs)
		}
	})
}

func TestNoAnswerFromAReadAheadSpansTooManyOffsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stored, every, span = 20_000, 100, 800
		b, by, req, got := newRemoteQueue(stored, small), new(coordinator.Serving), pullAt(0), 0
		for i := range b.records {
			if i%every > 0 {
				b.records[i] = nil
			}
		}
		for req.MaxSpan = span; req.GetQueueOffset() < stored; {
			answer, err := b.read(t.Context(), by, req, Padding{}, b.get)
			if count := len(answer.GetRecords()); err != nil || count != span/every {
				t.Fatalf("the pull at %d has %d records: %v", req.GetQueueOffset(), count, err)
			}
			req.QueueOffset, got = answer.GetNextQueueOffset(), got+len(answer.GetRecords())
		}
		if got != stored/every || b.calls != 2 {
			t.Errorf("%d records have come by %d calls", got, b.calls)
		}
	})
}
