package litehome

import (
	"context"
	"math"
	"slices"
	"testing"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

func TestChoose(t *testing.T) {
	none, suspected := Candidate{}, Candidate{MayHaveQueue: true}
	older, newer := Candidate{Queue: &LiteQueue{LastSentAt: 1}}, Candidate{Queue: &LiteQueue{LastSentAt: 2}}
	for name, c := range map[string]struct {
		other, hashed Candidate
		home          string
		decided       bool
	}{
		"a new lite topic":          {none, none, "hashed", true},
		"a living lite topic":       {older, none, "other", true},
		"the later of two parts":    {newer, older, "other", true},
		"two parts of the same age": {older, older, "hashed", true},
		"the home is down":          {suspected, none, "other", false},
		"a former home is down":     {suspected, older, "hashed", true},
		"a later part may be down":  {older, suspected, "hashed", false},
	} {
		c.other.Broker, c.hashed.Broker = "other", "hashed"
		for _, candidates := range [][]Candidate{{c.other, c.hashed}, {c.hashed, c.other}} {
			if home, decided := ChooseHome(candidates, "hashed"); home != c.home || decided != c.decided {
				t.Errorf("%s: got %s and %v, want %s and %v", name, home, decided, c.home, c.decided)
			}
		}
	}
}

// fakeQueue is a storage with one queue, whose messages have these store times.
type fakeQueue struct {
	storagev1.MessageServiceClient
	times []int64
}

func (q fakeQueue) SearchOffset(
	_ context.Context, req *storagev1.SearchOffsetRequest, _ ...grpc.CallOption,
) (*storagev1.SearchOffsetResponse, error) {
	at, _ := slices.BinarySearch(q.times, req.GetStoreTimestamp())
	return &storagev1.SearchOffsetResponse{QueueOffset: int64(at)}, nil
}

func (q fakeQueue) Get(
	_ context.Context, req *storagev1.GetRequest, _ ...grpc.CallOption,
) (*storagev1.GetResponse, error) {
	m := &storagev1.StoredMessage{StoreTimestamp: q.times[req.GetQueueOffset()]}
	return &storagev1.GetResponse{Messages: []*storagev1.StoredMessage{m}}, nil
}

func partWith(times ...int64) *LiteQueue {
	return &LiteQueue{MaxOffset: int64(len(times)), LastStoredAt: slices.Max(times), storage: fakeQueue{times: times}}
}

func TestOffsetOptionsSpanTheParts(t *testing.T) {
	parts := []*LiteQueue{partWith(10, 20, 20, 40), partWith(30, 50, 50)}
	for n, want := range map[int64][]int64{
		0: {4, 3}, 1: {4, 2}, 2: {4, 1}, 3: {3, 1}, 4: {3, 0}, 5: {2, 0}, 7: {0, 0}, math.MaxInt64: {0, 0},
	} {
		if got, err := OffsetsOfLastMessages(t.Context(), parts, n); err != nil || !slices.Equal(got, want) {
			t.Errorf("the last %d messages begin at %v, %v; want %v", n, got, err, want)
		}
	}
	for offset, want := range map[int64][]int64{0: {0, 0}, 2: {2, 0}, 4: {4, 1}, 9: {9, 9}} {
		if got, err := StartOffsetsForOffset(t.Context(), parts, offset); err != nil || !slices.Equal(got, want) {
			t.Errorf("the offset %d begins at %v, %v; want %v", offset, got, err, want)
		}
	}
}
