package classic

import (
	"bytes"
	"context"

	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/datapath/node"
	"github.com/tandemlog/tandem/services/proxy/internal/filter"
)

// filteredScan is how many messages a pull with an SQL92 filter looks at unless its answer is full before. RocketMQ
// looks at as many. A client has one pull under way for a queue, so this number bounds its speed.
const filteredScan = 800

// sieve collects the messages that pass a selector, over several reads.
type sieve struct {
	selector *filter.Selector
	most     int // messages
	room     int // bytes; the first message may have more

	kept           *storagev1.GetResponse
	count, scanned int
	full           bool
}

// readFiltered repeats a read until its answer is full, or filteredScan messages were looked at. It returns copies of
// the messages that pass.
func readFiltered(
	ctx context.Context, req *storagev1.GetRequest, selector *filter.Selector,
	read func(*storagev1.GetRequest) (node.Records, error),
) (node.Records, error) {
	s := sieve{selector: selector, most: int(req.GetMaxMessages()), room: int(req.GetMaxBytes())}
	for {
		got, err := read(req)
		found := err == nil && got.GetStatus() == storagev1.GetStatus_GET_STATUS_FOUND
		if !found && s.kept != nil {
			break // the next pull meets the same failure
		}
		if err == nil {
			err = s.add(got.GetResponse)
			release(got.Buffer)
		}
		if err != nil {
			return node.Records{}, err
		}
		next := s.kept.GetNextQueueOffset()
		hasMore := found && next > req.GetQueueOffset() && next < s.kept.GetMaxQueueOffset()
		if !hasMore || s.full || s.scanned >= filteredScan || ctx.Err() != nil {
			break
		}
		req = proto.CloneOf(req)
		req.QueueOffset, req.MaxMessages = next, s.nextRead()
	}
	return node.Records{GetResponse: s.kept}, nil //nolint:nilerr // after a failure, what was read before is the answer
}

// nextRead returns how many messages would fill the answer if they passed as often as the earlier ones.
func (s *sieve) nextRead() int32 {
	return int32(max(1, min((s.most-s.count)*s.scanned/max(s.count, 1), filteredScan-s.scanned)))
}

// add takes the result of a read. The next offset of kept becomes the first one that the answer does not cover.
func (s *sieve) add(resp *storagev1.GetResponse) error {
	if s.kept == nil {
		s.kept = &storagev1.GetResponse{Status: resp.GetStatus(), Gap: resp.GetGap()}
	}
	k, i := s.kept, -1
	k.NextQueueOffset, k.MinQueueOffset, k.MaxQueueOffset =
		resp.GetNextQueueOffset(), resp.GetMinQueueOffset(), resp.GetMaxQueueOffset()
	cut := false
	err := eachRecord(resp, func(raw []byte, v *record.View) {
		i++
		if cut {
			return
		}
		s.scanned++
		if !matches(s.selector, v) {
			return
		}
		size := max(len(raw), len(v.Body)+len(v.Properties))
		if s.count == s.most || s.count > 0 && size > s.room {
			k.NextQueueOffset, cut = v.QueueOffset, true
			return
		}
		s.count, s.room = s.count+1, s.room-size
		if raw != nil {
			k.Records = append(k.Records, bytes.Clone(raw))
		} else {
			k.Messages = append(k.Messages, resp.GetMessages()[i-len(resp.GetRecords())])
		}
	})
	s.full = cut || s.count == s.most || s.room <= 0
	return err
}
