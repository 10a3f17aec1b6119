package rpc_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/internal/datapath/lane"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
	"github.com/tandemlog/tandem/services/storage/internal/rpc"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// groupStore refuses the topics "refused", "invalid" and "late", and makes the topic "new" wait. A result has the body
// as its message id.
type groupStore struct {
	recorder
	created chan struct{}
	stored  atomic.Int64
	// While the log is crowded, each group waits for a value of room, and a put whose time has run out is refused.
	crowded atomic.Bool
	room    chan struct{}
}

func (s *groupStore) IsCrowded() bool { return s.crowded.Load() }

func (s *groupStore) BeginGroup(puts []*store.Put) {
	if s.IsCrowded() {
		<-s.room
	}
	for _, p := range puts {
		m := &p.Messages[0]
		switch {
		case m.Topic == "refused":
			p.Err = store.ErrStopping
		case m.Topic == "new" && p.Wait.NonBlocking:
			p.Err = store.ErrWouldWait
		case p.After != nil && !p.After.InLog():
			p.Err = store.ErrNotNext
		case m.Topic == "invalid":
			p.Err = errdefs.Invalid("body", "is wrong")
		case m.Topic == "late", time.Now().After(p.Wait.Deadline):
			p.Err = store.ErrNoRoom
		case m.Topic == "new":
			select {
			case <-s.created:
			case <-p.Context.Done():
				p.Err = p.Context.Err()
			}
		}
		if p.Err == nil {
			p.Pending.Result = store.Result{Status: store.PutOK, Offset: s.stored.Add(1), MessageID: string(m.Body)}
		}
	}
}

// groupCall is a call of SendGroups in a bubble of synctest.
type groupCall struct {
	storagev1.SendService_SendGroupsServer
	t         *testing.T
	store     *groupStore
	ctx       context.Context //nolint:containedctx // A stream has one.
	stop      context.CancelFunc
	requests  chan []byte // nil ends them.
	responses chan *storagev1.SendGroupsResponse
	ended     chan error
}

func withGroupCall(t *testing.T, test func(*testing.T, *groupCall)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &groupCall{
			t: t, store: &groupStore{created: make(chan struct{}), room: make(chan struct{})}, requests: make(chan []byte),
			responses: make(chan *storagev1.SendGroupsResponse, 16), ended: make(chan error, 1),
		}
		c.ctx, c.stop = context.WithCancel(t.Context())
		sends := rpc.NewSends(rpc.NewMessageServer(c.store, nil, 1<<20), new(grpcx.Server),
			rpc.SendOptions{Lanes: lane.NewServer(nil)})
		go func() { c.ended <- sends.SendGroups(c) }()
		defer synctest.Wait()
		defer close(c.requests)
		<-c.responses
		test(t, c)
	})
}

func (c *groupCall) Context() context.Context { return c.ctx }

func (c *groupCall) Send(resp *storagev1.SendGroupsResponse) error {
	c.responses <- resp
	return nil
}

func (c *groupCall) Recv() (*storagev1.SendGroupsRequest, error) {
	group := <-c.requests
	if group == nil {
		return nil, io.EOF
	}
	return &storagev1.SendGroupsRequest{Group: group}, nil
}

// outcomes returns the new outcomes by the numbers of their sends, once the storage has nothing more to do.
func (c *groupCall) outcomes() map[uint64]sendgroup.Outcome {
	c.t.Helper()
	all := map[uint64]sendgroup.Outcome{}
	for synctest.Wait(); len(c.responses) > 0; {
		list, err := sendgroup.DecodeOutcomes(nil, (<-c.responses).GetOutcomes())
		if err != nil {
			c.t.Fatal(err)
		}
		for _, o := range list {
			all[o.SendNumber] = o
		}
	}
	return all
}

// wantStored checks that just these sends have new outcomes, and that their bodies are stored in this order.
func (c *groupCall) wantStored(numbers ...uint64) {
	c.t.Helper()
	all, last := c.outcomes(), int64(0)
	for _, number := range numbers {
		results := all[number].Results
		if len(all) != len(numbers) || len(results) != 1 || results[0].GetOffset() <= last ||
			results[0].GetMessageId() != string([]byte{byte(number)}) {
			c.t.Fatalf("got %v, want the sends %v", all, numbers)
		}
		last = results[0].GetOffset()
	}
}

func sendTo(topic string, number, after uint64) *sendgroup.Send {
	return &sendgroup.Send{
		Number: number, PredecessorNumber: after, Deadline: time.Now().Add(time.Minute),
		Messages: []sendgroup.Message{{Topic: topic, Body: []byte{byte(number)}}},
	}
}

func encodedGroup(sends ...*sendgroup.Send) []byte {
	return sendgroup.AppendGroup(nil, sends, time.Now())
}

func TestASendThatWaitsHoldsUpOnlyThoseThatFollowIt(t *testing.T) {
	withGroupCall(t, func(_ *testing.T, c *groupCall) {
		c.requests <- encodedGroup(sendTo("new", 1, 0), sendTo("old", 2, 0), sendTo("new", 3, 1))
		c.requests <- encodedGroup(sendTo("old", 4, 3), sendTo("old", 5, 2), sendTo("old", 6, 4))
		c.wantStored(2, 5)
		close(c.store.created)
		c.wantStored(1, 3, 4, 6)
	})
}

func TestNoSendOvertakesOneThatIsNotStored(t *testing.T) {
	withGroupCall(t, func(t *testing.T, c *groupCall) {
		close(c.store.created)
		c.requests <- encodedGroup(sendTo("refused", 1, 0), sendTo("new", 2, 1), sendTo("old", 3, 2))
		c.requests <- encodedGroup(sendTo("old", 4, 3), sendTo("old", 6, 5))
		all := c.outcomes()
		for _, number := range []uint64{2, 3, 4, 6} {
			if !errors.Is(all[number].Err, sendgroup.ErrNotNext) {
				t.Errorf("send %d: %v", number, all[number])
			}
		}
	})
}

func TestASendFollowsThePredecessorOfAnInvalidOne(t *testing.T) {
	for first, want := range map[string]error{"old": nil, "new": nil, "invalid": nil, "refused": sendgroup.ErrNotNext} {
		withGroupCall(t, func(t *testing.T, c *groupCall) {
			noQueue := sendTo("old", 3, 2)
			noQueue.QueueID = -1
			c.requests <- encodedGroup(sendTo(first, 1, 0))
			c.requests <- encodedGroup(sendTo("invalid", 2, 1))
			c.requests <- encodedGroup(noQueue, sendTo("old", 4, 3))
			c.requests <- encodedGroup(sendTo("old", 5, 4))
			synctest.Wait()
			if first == "new" && c.store.stored.Load() > 0 {
				t.Error("a send has overtaken one that waits")
			}
			close(c.store.created)
			if all := c.outcomes(); len(all) != 5 || !errors.Is(all[4].Err, want) || !errors.Is(all[5].Err, want) {
				t.Errorf("behind a send to %q: %v", first, all)
			}
		})
	}
}

// No proxy may repeat a send that has found no room, as the sends behind it are stored. Proxies decide by the class.
func TestASendWithoutRoomIsRefusedForGood(t *testing.T) {
	withGroupCall(t, func(t *testing.T, c *groupCall) {
		c.requests <- encodedGroup(sendTo("late", 1, 0))
		c.requests <- encodedGroup(sendTo("old", 2, 1))
		all := c.outcomes()
		if errdefs.ClassOf(all[1].Err) != errdefs.FailedPrecondition || !errors.Is(all[1].Err, sendgroup.ErrNoRoom) ||
			len(all[2].Results) != 1 {
			t.Errorf("%v", all)
		}
	})
}

func TestGroupsThatWaitForRoomAgeAndShareATurn(t *testing.T) {
	withGroupCall(t, func(t *testing.T, c *groupCall) {
		c.store.crowded.Store(true)
		hurried := sendTo("t", 2, 1)
		hurried.Deadline = time.Now().Add(time.Second)
		for _, send := range []*sendgroup.Send{sendTo("t", 1, 0), hurried, sendTo("t", 3, 0), sendTo("t", 4, 3)} {
			encoded := encodedGroup(send)
			c.requests <- encoded
			synctest.Wait()
			clear(encoded) // A lane uses its buffer again.
		}
		<-time.After(2 * time.Second)
		c.store.room <- struct{}{}
		c.wantStored(1)
		c.store.crowded.Store(false)
		c.requests <- encodedGroup(sendTo("t", 5, 4))
		c.store.room <- struct{}{}
		got := c.outcomes()
		if errdefs.ReasonOf(got[2].Err) != sendgroup.ErrNoRoom.Reason || len(got) != 4 || c.store.stored.Load() != 4 {
			t.Fatalf("the outcomes are %v", got)
		}
		for number := uint64(3); number <= 5; number++ {
			if r := got[number].Results[0]; r.GetOffset() != int64(number-1) || r.GetMessageId()[0] != byte(number) {
				t.Errorf("send %d has the result %v", number, r)
			}
		}
	})
}

func TestAStoppingStorageAnswersTheSendsThatItHasGot(t *testing.T) {
	withGroupCall(t, func(t *testing.T, c *groupCall) {
		c.requests <- encodedGroup(sendTo("new", 1, 0))
		c.stop()
		if resp := <-c.responses; !resp.GetClosing() {
			t.Errorf("got %v, want the notice", resp)
		}
		c.requests <- encodedGroup(sendTo("new", 2, 1)) // It has crossed the notice.
		c.requests <- nil
		synctest.Wait()
		close(c.store.created)
		if err := <-c.ended; err != nil {
			t.Error(err)
		}
		c.wantStored(1, 2)
	})
}

func TestAWaitingSendDoesNotKeepAStorageFromStopping(t *testing.T) {
	withGroupCall(t, func(t *testing.T, c *groupCall) {
		c.requests <- encodedGroup(sendTo("new", 1, 0))
		began := time.Now()
		c.stop()
		c.requests <- nil
		if err := <-c.ended; err == nil || time.Since(began) > 2*time.Second {
			t.Errorf("the stream ends after %v with %v", time.Since(began), err)
		}
	})
}

func TestAMalformedGroupEndsItsStreamAndStoresNothing(t *testing.T) {
	first, unlisted := sendTo("old", 1, 0), sendTo("old", 2, 0)
	unlisted.Messages = slices.Repeat(unlisted.Messages, 2)
	good := encodedGroup(first, sendTo("old", 2, 1))
	for name, group := range map[string][]byte{
		"empty":                  {},
		"text":                   []byte("this is no group of sends"),
		"cut short":              good[:len(good)-1],
		"too long":               append(slices.Clone(good), 0),
		"a number twice":         encodedGroup(first, first),
		"a send follows itself":  encodedGroup(first, sendTo("old", 2, 2)),
		"two messages, no batch": encodedGroup(first, unlisted),
	} {
		withGroupCall(t, func(t *testing.T, c *groupCall) {
			c.requests <- group
			if err := <-c.ended; errdefs.ClassOf(err) != errdefs.InvalidArgument || c.store.stored.Load() != 0 {
				t.Errorf("%s: %v, and %d sends are stored", name, err, c.store.stored.Load())
			}
		})
	}
}

func TestAWrongValueFailsOnlyItsSend(t *testing.T) {
	for field, spoil := range map[string]func(*sendgroup.Send){
		"message.queue_id":   func(s *sendgroup.Send) { s.QueueID = -1 },
		"message.properties": func(s *sendgroup.Send) { s.Messages[0].Properties = []byte("a\x01\xff\x02") },
	} {
		withGroupCall(t, func(t *testing.T, c *groupCall) {
			wrong := sendTo("old", 1, 0)
			spoil(wrong)
			c.requests <- encodedGroup(wrong, sendTo("old", 2, 0))
			all := c.outcomes()
			if e := errdefs.As(all[1].Err); e == nil || e.Field != field || len(all[2].Results) != 1 {
				t.Errorf("%s: %v", field, all)
			}
		})
	}
}
