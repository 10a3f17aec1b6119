package pulls

import (
	"bytes"
	"context"

	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/datapath/consume"
	"github.com/tandemlog/tandem/services/internal/filter"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

// maxFilteredScan is how many messages a pull with an SQL92 filter looks at unless its answer is full before. RocketMQ
// looks at as many. It also bounds the span of queue offsets in any answer, because the Java client pauses a queue for
// 50 ms whenever the messages that it holds span more than 2,000 offsets.
const maxFilteredScan = 800

// filterScan collects the messages that pass a selector, over several reads.
type filterScan struct {
	selector    *filter.Selector
	maxMessages int
	bytesLeft   int // The first message may exceed it.

	matched             *storagev1.GetResponse
	matchCount, scanned int
	full                bool
	rejected            bool // The storage has returned a message that does not pass.
}

// readFiltered repeats a read until its answer is full, or maxFilteredScan messages were looked at. It returns copies
// of the messages that pass.
func readFiltered(
	ctx context.Context, req *storagev1.GetRequest, selector *filter.Selector,
	read func(*storagev1.GetRequest) (consume.ReadResult, error),
) (consume.ReadResult, error) {
	s := filterScan{selector: selector, maxMessages: int(req.GetMaxMessages()), bytesLeft: int(req.GetMaxBytes())}
	for first := req.GetQueueOffset(); ; {
		got, err := read(req)
		found := err == nil && got.GetStatus() == storagev1.GetStatus_GET_STATUS_FOUND
		if !found && s.matched != nil {
			break // the next pull meets the same failure
		}
		if err == nil {
			err = s.addMatches(got.GetResponse)
			transport.ReleaseBuffer(got.Buffer)
		}
		if err != nil {
			return consume.ReadResult{}, err
		}
		next := s.matched.GetNextQueueOffset()
		s.scanned = int(next - first) // The storage may have passed over messages.
		hasMore := found && next > req.GetQueueOffset() && next < s.matched.GetMaxQueueOffset()
		// If the storage has filtered, a further read could only exceed the limits at which it has stopped.
		if !hasMore || s.full || !s.rejected || s.scanned >= maxFilteredScan || ctx.Err() != nil {
			break
		}
		req = proto.CloneOf(req)
		req.QueueOffset, req.MaxMessages = next, s.nextReadSize()
	}
	//nolint:nilerr // After a failure, what was read before is the answer.
	return consume.ReadResult{GetResponse: s.matched}, nil
}

// nextReadSize returns how many messages would fill the answer if they passed as often as the earlier ones.
func (s *filterScan) nextReadSize() int32 {
	return int32(max(1, min((s.maxMessages-s.matchCount)*s.scanned/max(s.matchCount, 1), maxFilteredScan-s.scanned)))
}

// addMatches filters the result of a read. The next offset of matched becomes the first that the answer lacks.
func (s *filterScan) addMatches(resp *storagev1.GetResponse) error {
	if s.matched == nil {
		s.matched = &storagev1.GetResponse{Status: resp.GetStatus(), Gap: resp.GetGap(), NeededBytes: resp.GetNeededBytes()}
	}
	k := s.matched
	k.NextQueueOffset, k.MinQueueOffset, k.MaxQueueOffset =
		resp.GetNextQueueOffset(), resp.GetMinQueueOffset(), resp.GetMaxQueueOffset()
	cut := false
	err := wire.EachRecord(resp, func(raw []byte, v *record.View) {
		if cut || !s.selector.MatchEncoded(v.Properties) {
			s.rejected = true
			return
		}
		size := len(raw)
		if s.matchCount == s.maxMessages || s.matchCount > 0 && size > s.bytesLeft {
			k.NextQueueOffset, cut = v.QueueOffset, true
			return
		}
		s.matchCount, s.bytesLeft = s.matchCount+1, s.bytesLeft-size
		k.Records = append(k.Records, bytes.Clone(raw))
	})
	s.full = cut || s.matchCount == s.maxMessages || s.bytesLeft <= 0
	return err
}
