package rpc

import (
	"context"
	"sync"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/store"
	"github.com/tandemlog/tandem/services/storage/internal/store/traffic"
)

const (
	// pushedMessages and pushedBytes bound the records of one queue's change, and pushedInPage the bytes of one answer.
	pushedMessages, pushedBytes, pushedInPage = 64, 64 << 10, 256 << 10
	// mostWishes and longestWishFilter bound the memory of one stream. Further wishes are ignored.
	mostWishes, longestWishFilter = 64 << 10, 512
)

type queueName struct {
	topic string
	id    int32
}

// recordWish is a proxy's wish for the records of one queue.
type recordWish struct {
	id     uint64
	filter record.TagFilter
	pushed int64 // It is the queue offset behind the last push, which may be ahead of the last change.
}

// recordPusher adds records to the answers of one call of FollowQueues, so that the pulls which wait for them need no
// read. It reads them as a Get does, so they are confirmed and checked.
type recordPusher struct {
	server *MessageServer
	who    *authz.Caller

	mu     sync.Mutex
	wishes map[queueName]*recordWish
}

// take notes the wishes of a request, and counts what it reports as pulled.
func (p *recordPusher) take(ctx context.Context, req *storagev1.FollowQueuesRequest) error {
	if len(req.GetWishes())+len(req.GetPulled()) == 0 || !p.who.Unrestricted() { // Only a proxy reads for others.
		return nil
	}
	for _, c := range req.GetPulled() {
		if len(c.GetTopic()) > rocketmq.MaxTopic || len(c.GetGroup()) > rocketmq.MaxGroup ||
			min(c.GetPulls(), c.GetMessages(), c.GetBytes()) < 0 {
			return errdefs.Invalid("pulled", "has a name that is too long, or a negative count")
		}
		p.server.store.CountPulled(ctx, c.GetTopic(), c.GetGroup(),
			traffic.Count{Calls: c.GetPulls(), Messages: c.GetMessages(), Bytes: c.GetBytes()})
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.wishes == nil {
		p.wishes = map[queueName]*recordWish{}
	}
	for _, w := range req.GetWishes() {
		name := queueName{w.GetTopic(), w.GetQueueId()}
		delete(p.wishes, name)
		if w.GetId() == 0 || len(p.wishes) >= mostWishes || len(name.topic) > rocketmq.MaxTopic ||
			len(w.GetTagFilter()) > longestWishFilter {
			continue
		}
		if filter, err := record.ParseTagFilter(w.GetTagFilter()); err == nil { // The pull's own read reports an error.
			p.wishes[name] = &recordWish{id: w.GetId(), filter: filter}
		}
	}
	return nil
}

// addRecords adds the wished records to an answer that lists these changes. It does not wait for the disk.
func (p *recordPusher) addRecords(ctx context.Context, changes []store.QueueInfo, answer *storagev1.FollowQueuesResponse) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.wishes) > 0 && !p.who.Unrestricted() {
		clear(p.wishes)
	}
	room := pushedInPage
	for i := range changes {
		change := &changes[i]
		name := queueName{change.Topic, change.ID}
		wish := p.wishes[name]
		if wish == nil {
			continue
		}
		from := max(change.ShownMax, wish.pushed)
		if change.Max <= from {
			continue
		}
		read, size := p.read(ctx, change, from, wish.filter, min(room, pushedBytes))
		if read == nil {
			delete(p.wishes, name)
			continue
		}
		wish.pushed, room = read.GetNextQueueOffset(), room-size
		answer.Queues[i].MaxQueueOffset = wish.pushed // A pull that has got the records is then at the known end.
		answer.Records = append(answer.Records,
			&storagev1.PushedRecords{Queue: int32(i), WishId: wish.id, QueueOffset: from, Read: read})
	}
}

// read returns nil unless all records of a change are in memory, intact, and fit into room.
func (p *recordPusher) read(
	ctx context.Context, change *store.QueueInfo, from int64, filter record.TagFilter, room int,
) (_ *storagev1.GetResponse, size int) {
	if change.Max-from > pushedMessages || room <= 0 {
		return nil, 0
	}
	r, err := p.server.store.Get(ctx, &store.Get{
		Topic: change.Topic, QueueID: change.ID, QueueOffset: from, Filter: filter,
		MaxMessages: pushedMessages, MaxBytes: room, MaxFirstBytes: room, NonBlocking: true, Uncounted: true,
	})
	if err != nil || r.Next < change.Max || r.Gap { // The pull's own read meets the failure, and reports it.
		return nil, 0
	}
	return p.server.answerOf(&r, true), countRead(p.who, r.Records...)
}
