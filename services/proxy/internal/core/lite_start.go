package core

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/lite/litehome"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// splitStarts has the offset at which a subscriber begins in each part of a lite topic that has several parts.
type splitStarts map[*route.Broker]int64

// findSplitStarts returns nil if each broker group can apply the offset option of a change by itself. Clients give an
// option with one lite topic at a time.
func findSplitStarts(ctx context.Context, t route.Topic, change *coordinator.LiteChange) (splitStarts, error) {
	tail, offset := change.GetStart().GetTail(), change.GetStart().GetOffset()
	if len(t.QueueDatas) == 1 || len(change.GetAdd()) != 1 || tail == 0 && offset == 0 {
		return nil, nil
	}
	queue := rocketmq.LiteQueue(t.Name, change.GetAdd()[0])
	// The change itself fails at a broker group that is down.
	found, _ := route.AskAll(t.QueueDatas, func(s route.QueueData) (*litehome.LiteQueue, error) {
		return s.FetchLiteQueue(ctx, queue)
	})
	parts := slices.DeleteFunc(slices.Clone(found), func(p *litehome.LiteQueue) bool { return p == nil })
	if len(parts) < 2 {
		return nil, nil
	}
	var offsets []int64
	var err error
	if tail > 0 {
		offsets, err = litehome.OffsetsOfLastMessages(ctx, parts, tail)
	} else {
		offsets, err = litehome.StartOffsetsForOffset(ctx, parts, offset)
	}
	starts := splitStarts{}
	for i, start := range offsets {
		starts[t.QueueDatas[slices.Index(found, parts[i])].Broker] = start
	}
	return starts, err
}

// changeAt returns a change as one broker group gets it.
func (s splitStarts) changeAt(b *route.Broker, change *coordinator.LiteChange) *coordinator.LiteChange {
	if offset, hasPart := s[b]; hasPart {
		change = proto.CloneOf(change)
		change.Start = &coordinator.LiteStart{Place: &configsyncv1.LiteStart_Offset{Offset: offset}}
	}
	return change
}
