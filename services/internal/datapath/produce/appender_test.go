package produce

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
	"github.com/tandemlog/tandem/services/internal/datapath/sendorder"
)

// startAppender returns an Appender and its master, which takes sends only once a test registers a storage for it.
func startAppender(t *testing.T) (*Appender, *clienttest.Storage) {
	t.Helper()
	master := clienttest.Start(t, clienttest.Options{})
	c, err := client.Dial(t.Context(), client.Options{
		Addresses: []string{master.Addr()}, TracerProvider: sdktrace.NewTracerProvider(),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	a := NewAppender(nil, c)
	t.Cleanup(a.Close)
	a.SetMaster(master.Addr())
	return a, master
}

func numberedPut(number int) Put {
	return Put{Messages: []Message{{Topic: "orders", Body: []byte(strconv.Itoa(number))}}, RetryPolicy: RetryEvenIfUnknown}
}

// appendInLine makes concurrent puts in one line, and returns their results. Every second put is a batch.
func appendInLine(t *testing.T, a *Appender, count int) []*client.Result {
	t.Helper()
	firsts := make([]*client.Result, count)
	var lines sendorder.Lines
	var all sync.WaitGroup
	for i := range count {
		p := numberedPut(i)
		p.SentAsBatch, p.OrderTicket = i%2 == 1, new(sendorder.Ticket)
		lines.Take(sendorder.Queue{}, p.OrderTicket)
		all.Go(func() {
			defer p.OrderTicket.End()
			if results, err := a.Append(t.Context(), &p); err != nil {
				t.Errorf("put %d: %v", i, err)
			} else {
				firsts[i] = results[0]
			}
		})
	}
	all.Wait()
	return firsts
}

func TestPutsAndBatchesReachTheStorageInOrder(t *testing.T) {
	const count = 40
	a, master := startAppender(t)
	storage := &sessionStorage{hasRoom: true}
	storage.register(t, a, master.Addr())
	for i, result := range appendInLine(t, a, count) {
		if result.GetQueueOffset() != int64(i) || storage.sends[i].IsBatch != (i%2 == 1) {
			t.Errorf("put %d arrives as %+v, and gets %v", i, storage.sends[i], result)
		}
	}
}

func TestAPutFailsUnstoredAtANodeThatTakesNoSends(t *testing.T) {
	a, _ := startAppender(t)
	_, err := a.Append(t.Context(), new(numberedPut(0)))
	if errdefs.ClassOf(err) != errdefs.Unimplemented || errors.Is(err, client.ErrOutcomeUnknown) {
		t.Errorf("the put ends with %v", err)
	}
}

// sessionStorage is a storage of the process that has one session. Without hasRoom, its disk is full.
type sessionStorage struct {
	hasRoom bool
	answer  func([]sendgroup.Outcome)
	sends   []sendgroup.Send
}

func (s *sessionStorage) register(t *testing.T, a *Appender, addr string) {
	a.network.Nodes().Add(addr, s)
	t.Cleanup(func() { a.network.Nodes().Remove(addr, s) })
}

func (s *sessionStorage) OpenSession(_ context.Context, answer func([]sendgroup.Outcome)) sendgroup.AppendSession {
	s.answer = answer
	return s
}

func (s *sessionStorage) Append(group []*sendgroup.Send) {
	time.Sleep(time.Millisecond) //nolint:forbidigo // This delay stands for the network.
	for _, send := range group {
		s.sends = append(s.sends, *send)
		o := sendgroup.Outcome{SendNumber: send.Number, Err: sendgroup.ErrNotNext}
		if s.hasRoom {
			o.Results, o.Err = []*client.Result{{Status: client.StatusOK, QueueOffset: int64(len(s.sends) - 1)}}, nil
		} else if send.PredecessorNumber == 0 {
			o.Results, o.Err = []*client.Result{{Status: client.StatusDiskFull}}, nil
		}
		s.answer([]sendgroup.Outcome{o})
	}
}

func TestALineOfRefusedPutsTakesFewTriesForEach(t *testing.T) {
	const count = 60
	a, master := startAppender(t)
	storage := new(sessionStorage)
	storage.register(t, a, master.Addr())
	for i, result := range appendInLine(t, a, count) {
		if result.GetStatus() != client.StatusDiskFull {
			t.Errorf("put %d: %v", i, result)
		}
	}
	if len(storage.sends) > 4*count {
		t.Errorf("%d puts have taken %d tries", count, len(storage.sends))
	}
}

// heldStorage stores a send only after its predecessor. It takes its first group when the test lets it.
type heldStorage struct {
	answer           func([]sendgroup.Outcome)
	entered, release chan struct{}
	stored           map[uint64]bool
}

func (s *heldStorage) OpenSession(_ context.Context, answer func([]sendgroup.Outcome)) sendgroup.AppendSession {
	s.answer = answer
	return s
}

func (s *heldStorage) Append(group []*sendgroup.Send) {
	if len(s.stored) == 0 {
		close(s.entered)
		<-s.release
	}
	for _, send := range group {
		o := sendgroup.Outcome{SendNumber: send.Number, Err: sendgroup.ErrNotNext}
		if after := send.PredecessorNumber; after == 0 || s.stored[after] {
			s.stored[send.Number], o.Results, o.Err = true, []*client.Result{{Status: client.StatusOK}}, nil
		}
		s.answer([]sendgroup.Outcome{o})
	}
}

// endedTries is a TryListener.
type endedTries chan *Try

func (e endedTries) Tried(tries []*Try) {
	for _, t := range tries {
		e <- t
	}
}

// In an overload, a put that is turned back expires in its second wait, and so would turn back the next one for ever.
func TestAPutThatExpiresUnsentTurnsNoOtherBack(t *testing.T) {
	for _, mayBeRepeated := range []bool{false, true} {
		a, master := startAppender(t)
		storage := &heldStorage{entered: make(chan struct{}), release: make(chan struct{}), stored: map[uint64]bool{}}
		a.network.Nodes().Add(master.Addr(), storage)
		t.Cleanup(func() { a.network.Nodes().Remove(master.Addr(), storage) })
		var lines sendorder.Lines
		ended := make(endedTries, 3)
		start := func(timeout time.Duration) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			t.Cleanup(cancel)
			p, try := numberedPut(0), new(Try)
			p.OrderTicket, p.Unrefusable = new(sendorder.Ticket), mayBeRepeated
			lines.Take(sendorder.Queue{}, p.OrderTicket)
			a.PrepareFirstTry(ctx, &p, try)
			a.StartFirstTries(0, ended, []*Try{try})
		}
		start(time.Minute)
		<-storage.entered
		start(time.Millisecond)
		start(time.Minute)
		if expired := <-ended; expired.err == nil {
			t.Fatal("the second put has not expired")
		}
		close(storage.release)
		<-ended
		if last := <-ended; last.isConfirmed() == mayBeRepeated {
			t.Errorf("behind a put that may be repeated (%t), a put ends with %v", mayBeRepeated, last.err)
		}
	}
}

func TestATracedSendTakesTheSameWay(t *testing.T) {
	a, master := startAppender(t)
	storage := new(sessionStorage)
	storage.register(t, a, master.Addr())
	traced, span := sdktrace.NewTracerProvider().Tracer("test").Start(t.Context(), "send")
	defer span.End()
	id := span.SpanContext().TraceID().String()
	for i, ctx := range []context.Context{t.Context(), traced} {
		if _, err := a.Append(ctx, new(numberedPut(i))); err != nil || len(storage.sends) != i+1 {
			t.Fatalf("put %d: %v, and the session has got %v", i, err, storage.sends)
		}
		send, want := storage.sends[i], ctx == traced
		if send.Number != uint64(i+1) || strings.Contains(send.TraceParent, id) != want ||
			strings.Contains(send.Messages[0].Property(record.PropertyTraceParent), id) != want {
			t.Errorf("put %d arrives as %+v", i, send)
		}
	}
}

func TestTheLinkToAFormerMasterClosesAndStillTakesAnswers(t *testing.T) {
	a, master := startAppender(t)
	l := openLink(linkKey{addr: "former"}, func() {}, func(ctx context.Context, _ *storageLink) error {
		<-ctx.Done()
		return nil
	})
	defer l.cancel(nil)
	a.links[linkKey{addr: l.addr}] = l
	queue := func() *Try {
		try := &Try{listener: make(tryWaiter)}
		try.prepare(t.Context(), new(numberedPut(0)))
		l.enqueue([]*Try{try})
		return try
	}
	sent := queue()
	l.takeSendGroup(nil)
	queued := queue()
	a.SetMaster(master.Addr())
	l.deliverOutcomes([]sendgroup.Outcome{{SendNumber: 1, Results: []*client.Result{{Status: client.StatusOK}}}})
	if !sent.isConfirmed() || !errors.Is(queued.err, errNotQueued) || len(a.links) != 0 {
		t.Errorf("the sent try has %v, the queued one has %v, and %d links are left", sent.err, queued.err, len(a.links))
	}
}
