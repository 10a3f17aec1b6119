package consume

import (
	"context"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// This file tells the storage of the wishes for records, and of the pulls that its pushes have served.

const (
	// countGap is the least time between two reports of pulls. The storage's statistics lag by so much.
	countGap = 100 * time.Millisecond
	// mostInRequest bounds the wishes of one request, and its counts.
	mostInRequest = 1024
)

type topicGroup struct{ topic, group string }

type pulledCount struct{ pulls, messages, bytes int64 }

// count notes the records of a request for each of its consumer groups.
func (p *pushedRecords) count(req *storagev1.GetRequest, messages, bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.pulled) == 0 {
		p.due.Send()
	}
	add := func(group string) {
		key := topicGroup{req.GetTopic(), group}
		sum := p.pulled[key]
		p.pulled[key] = pulledCount{sum.pulls + 1, sum.messages + int64(messages), sum.bytes + int64(bytes)}
	}
	add(req.GetGroup())
	for _, group := range req.GetFurtherGroups() {
		add(group)
	}
}

// sendRequests sends wishes at once, and counts at most every countGap, until ctx ends or send fails.
func (p *pushedRecords) sendRequests(ctx context.Context, addr string, send func(*storagev1.FollowQueuesRequest) error) {
	p.begin(addr)
	expiry := time.NewTicker(wishLife / 2)
	defer expiry.Stop()
	var gap <-chan time.Time // It is nil while counts may be sent.
	for {
		req := p.nextRequest(gap == nil)
		if len(req.GetWishes())+len(req.GetPulled()) > 0 {
			if send(req) != nil {
				return
			}
			if count := len(req.GetPulled()); count > 0 && count < mostInRequest {
				gap = time.After(countGap)
			}
			continue
		}
		select {
		case <-p.due:
		case <-gap:
			gap = nil
		case now := <-expiry.C:
			p.expireWishes(now)
		case <-ctx.Done():
			return
		}
	}
}

// nextRequest takes what the storage has not been told yet.
func (p *pushedRecords) nextRequest(withCounts bool) *storagev1.FollowQueuesRequest {
	p.mu.Lock()
	defer p.mu.Unlock()
	req := &storagev1.FollowQueuesRequest{}
	for name, wish := range p.changedWishes {
		if len(req.Wishes) == mostInRequest {
			break
		}
		req.Wishes = append(req.Wishes, wish)
		delete(p.changedWishes, name)
	}
	for key, sum := range p.pulled {
		if !withCounts || len(req.Pulled) == mostInRequest {
			break
		}
		req.Pulled = append(req.Pulled, &storagev1.PulledRecords{
			Topic: key.topic, Group: key.group, Pulls: sum.pulls, Messages: sum.messages, Bytes: sum.bytes,
		})
		delete(p.pulled, key)
	}
	return req
}

// expireWishes forgets the queues that no pull has used for wishLife.
func (p *pushedRecords) expireWishes(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for name, q := range p.queues {
		if now.Sub(q.pulledAt) > wishLife {
			p.withdraw(q)
			delete(p.queues, name)
		}
	}
}
