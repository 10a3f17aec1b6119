package pulls

import (
	"slices"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/datapath/consume"
	"github.com/tandemlog/tandem/services/internal/filter"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

func TestAFilteredPullAdvancesAsFarAsRocketMQs(t *testing.T) {
	t.Parallel()
	const stored, perRead = 4000, 250 // a storage ends a read at its limit of bytes
	selector, err := filter.Parse("wanted = 'yes'")
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		passes    func(offset int64) bool
		bytes     int32
		mostPulls int
	}{
		"two":          {func(at int64) bool { return at%2000 == 1999 }, 1 << 20, stored / maxFilteredScan},
		"one in 40":    {func(at int64) bool { return at%40 == 0 }, 1 << 20, stored / maxFilteredScan},
		"all":          {func(int64) bool { return true }, 1 << 20, stored / 32},
		"a dense part": {func(at int64) bool { return at/100 == 5 }, 1 << 20, 4 + stored/maxFilteredScan},
		"few bytes":    {func(at int64) bool { return at%100 == 0 }, 1, stored/100 + 1},
	} {
		var records [][]byte
		var want, got []int64
		for at := range int64(stored) {
			d := &record.Draft{Topic: "t"}
			if c.passes(at) {
				d.Properties, want = record.AppendProperty(nil, "wanted", "yes"), append(want, at)
			}
			records = append(records, record.Append(nil, d, false))
			record.Stamp(records[at], at, 0, 0)
		}
		read := func(req *storagev1.GetRequest) (consume.ReadResult, error) {
			end := min(stored, req.GetQueueOffset()+int64(min(req.GetMaxMessages(), perRead)))
			return consume.ReadResult{GetResponse: &storagev1.GetResponse{
				Status: storagev1.GetStatus_GET_STATUS_FOUND, Records: records[req.GetQueueOffset():end],
				NextQueueOffset: end, MaxQueueOffset: stored,
			}}, nil
		}
		pulls := 0
		for next := int64(0); next < stored; pulls++ {
			req := &storagev1.GetRequest{QueueOffset: next, MaxMessages: 32, MaxBytes: c.bytes}
			answer, err := readFiltered(t.Context(), req, selector, read)
			if n := len(answer.GetRecords()); err != nil || n > 32 || n > 1 && c.bytes == 1 {
				t.Fatalf("%s: %d messages from %d on, %v", name, n, next, err)
			}
			wire.EachRecord(answer.GetResponse, func(_ []byte, v *record.View) { got = append(got, v.QueueOffset) })
			next = answer.GetNextQueueOffset()
		}
		if !slices.Equal(got, want) || pulls > c.mostPulls {
			t.Errorf("%s: %d of %d messages in %d pulls, want %d at most",
				name, len(got), len(want), pulls, c.mostPulls)
		}
	}
}

// A further read would take records from the read-ahead that the answer has no room for, or that lie far ahead.
func TestAPullThatTheStorageHasFilteredReadsOnce(t *testing.T) {
	t.Parallel()
	selector, err := filter.Parse("wanted = 'yes'")
	if err != nil {
		t.Fatal(err)
	}
	reads := 0
	read := func(req *storagev1.GetRequest) (consume.ReadResult, error) {
		raw := record.Append(nil, &record.Draft{Topic: "t", Properties: record.AppendProperty(nil, "wanted", "yes")}, false)
		record.Stamp(raw, req.GetQueueOffset(), 0, 0)
		reads++
		return consume.ReadResult{GetResponse: &storagev1.GetResponse{
			Status: storagev1.GetStatus_GET_STATUS_FOUND, Records: [][]byte{raw},
			NextQueueOffset: req.GetQueueOffset() + 10, MaxQueueOffset: 4000,
		}}, nil
	}
	answer, err := readFiltered(t.Context(), &storagev1.GetRequest{MaxMessages: 32, MaxBytes: 1 << 20}, selector, read)
	if err != nil || reads != 1 || len(answer.GetRecords()) != 1 || answer.GetNextQueueOffset() != 10 {
		t.Errorf("%d reads have ended at %d: %v", reads, answer.GetNextQueueOffset(), err)
	}
}
