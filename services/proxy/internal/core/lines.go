package core

import (
	"container/list"
	"sync"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// A receive that waits at a coordinator holds several goroutines and a call. An ordered consumer has a receive open for
// each queue, although any of them can get the messages of any queue. So only a few receives of a consumer wait at the
// coordinator: they are in front. The others wait in a line at the proxy, and move up when one in front ends.

// inFront is how many receives of a line wait at the coordinator while no messages come.
const inFront = 2

type lineKey struct {
	Subscription
	broker *route.Broker // nil: the receives wait at all broker groups
	client string        // empty: the line is shared by the members of the group
	// isLite keeps the line from being shared, as the members of a lite group get different messages.
	isLite bool
}

type line struct {
	key    lineKey
	front  int
	behind list.List // of *place, the newest last
}

// place is where a receive is in a line. The lock of lines guards it.
type place struct {
	client string
	line   *line         // nil: it is in none
	behind *list.Element // nil: it is in front
	wake   *grpcx.Wakeup // fired when it is taken from behind
	// dismissed says that its consumer has left the group.
	dismissed bool
}

// lines holds the receives that wait. Its methods may be called concurrently.
type lines struct {
	most int // receives in front, in all lines together

	mu    sync.Mutex
	all   map[lineKey]*line
	front int
}

// find returns the line for a receive, which may be new. Once half of the places in front are taken, the members of a
// group share a line, so that the other half is left to further subscriptions.
func (ls *lines) find(key lineKey) *line {
	if ls.all[key] == nil && ls.front >= ls.most/2 && !key.isLite {
		key.client = ""
	}
	if l := ls.all[key]; l != nil {
		return l
	}
	return &line{key: key}
}

// enter puts a receive at the front of its line if the front has room, and reports whether it has done so. Otherwise,
// with mayQueue, the receive waits behind the front, and wake fires when that wait ends. A receive cannot wait in a
// line whose front is empty, and wake is then nil.
func (ls *lines) enter(p *place, key lineKey, mayQueue bool) (front bool, wake *grpcx.Wakeup) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	switch l := ls.find(key); {
	case l.front < inFront && ls.front < ls.most:
		if ls.all == nil {
			ls.all = map[lineKey]*line{}
		}
		ls.all[l.key], p.line = l, l
		l.front++
		ls.front++
		return true, nil
	case mayQueue && l.front > 0:
		p.client, p.line, p.behind, p.wake = key.client, l, l.behind.PushBack(p), new(grpcx.Wakeup)
		return false, p.wake
	}
	return false, nil
}

// has reports whether a consumer has a line of its own.
func (ls *lines) has(key lineKey) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return ls.all[key] != nil
}

// stopQueuing takes a receive from behind. It reports whether the receive has moved to the front, or was dismissed.
func (ls *lines) stopQueuing(p *place) (front, dismissed bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if p.behind != nil {
		p.line.behind.Remove(p.behind)
		p.line, p.behind = nil, nil
	}
	return p.line != nil, p.dismissed
}

// leave takes a receive out of its line, if it is in one. The newest receive moves up, as it has the most time left.
// After messages a second one does, so that a burst is soon received by as many as it needs.
func (ls *lines) leave(p *place, gotMessages bool) {
	if front, _ := ls.stopQueuing(p); !front {
		return
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := p.line
	p.line = nil
	l.front--
	ls.front--
	wanted := inFront
	if gotMessages && ls.front < ls.most/2 {
		wanted = l.front + 2
	}
	for l.front < wanted && ls.front < ls.most && l.behind.Len() > 0 {
		next, _ := l.behind.Remove(l.behind.Back()).(*place)
		next.behind = nil
		l.front++
		ls.front++
		next.wake.Fire()
	}
	if l.front == 0 {
		delete(ls.all, l.key)
	}
}

// dismiss ends the receives that a member has behind others.
func (ls *lines) dismiss(group, client string) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for key, l := range ls.all {
		if key.Group != group || key.client != client && key.client != "" {
			continue
		}
		for e := l.behind.Front(); e != nil; {
			p, _ := e.Value.(*place)
			if e = e.Next(); p.client == client {
				l.behind.Remove(p.behind)
				p.line, p.behind, p.dismissed = nil, nil, true
				p.wake.Fire()
			}
		}
	}
}
