package main

import (
	"context"
	"encoding/hex"
	"errors"
	"net/netip"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/testkit/worker"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
	"github.com/tandemlog/tandem/services/storage/internal/store"
	"github.com/tandemlog/tandem/services/storage/internal/topics"
)

const (
	topic  = "benchmark"
	queues = 8
)

// leader is a writable master.
type leader struct {
	master *replication.Master
	store  *store.Store
	cancel context.CancelFunc
	ended  chan error // of master and control streams
}

// guard lets everybody put; it costs what an epoch's lock costs.
type guard struct{ mu sync.RWMutex }

func (*guard) CheckWritable() error { return nil }

func (g *guard) Enter() error {
	g.mu.RLock()
	return nil
}

func (g *guard) Leave() { g.mu.RUnlock() }

// lead opens the node's log for puts and slaves.
func (p *process) lead(ctx context.Context, args *worker.Args, a *worker.Answer) error {
	n := p.node
	config, _, err := tlsOf(args)
	if err != nil {
		return err
	}
	m := replication.NewMaster(replication.MasterOptions{
		Congestion: args.Text("congestion"), TLS: replication.TLS{Config: config},
	}, n.log)
	s, err := store.New(store.Options{
		StoreHost: netip.MustParseAddrPort("127.0.0.1:10911"), SyncMaster: true, AppendPropCRC: true,
	}, n.log, m, n.queues, topics.NewStatic(queues, nil), new(guard))
	if err != nil {
		return err
	}
	ln, err := listen(ctx)
	if err != nil {
		return err
	}
	control, err := listen(ctx)
	if err != nil {
		return err
	}
	if err := s.BeginEpoch(n.log.End(), n.log.End()); err != nil {
		return err
	}
	n.log.SetAhead(true)
	m.Open(n.log.End())
	l := &leader{master: m, store: s, ended: make(chan error, 2)}
	ctx, l.cancel = context.WithCancel(ctx)
	go func() { l.ended <- m.Run(ctx, ln) }()
	go func() { l.ended <- serveControl(ctx, control, n.log) }()
	p.leader = l
	a.Text["addr"], a.Text["control"] = ln.Addr().String(), control.Addr().String()
	return nil
}

func (l *leader) end() error {
	l.cancel()
	return errors.Join(<-l.ended, <-l.ended)
}

// grant lets one slave connect.
func (p *process) grant(_ context.Context, args *worker.Args, a *worker.Answer) error {
	token, _, err := p.leader.master.Grant(replication.Grant{
		NodeID: int64(args.Int("node")), Address: "benchmark",
		Start: int64(args.Int("start")), Frame: args.Int("frame"), TLS: args.Text("tls") != "",
	})
	a.Text["token"] = hex.EncodeToString(token[:])
	return err
}

// fill puts messages until the log has grown by `bytes`.
func (p *process) fill(ctx context.Context, args *worker.Args, a *worker.Answer) error {
	n := p.node
	body, end := make([]byte, args.Int("body")), n.log.End()+int64(args.Int("bytes"))
	for i := range body {
		body[i] = byte(i * 7)
	}
	batch := make([]store.Message, max(1, (256<<10)/len(body)))
	for i := range batch {
		batch[i] = store.Message{Topic: topic, Body: body}
	}
	messages := 0
	for i := int32(0); n.log.End() < end; i++ {
		for j := range batch {
			batch[j].QueueID = i % queues
		}
		if _, err := p.leader.store.BeginBatch(ctx, batch, store.Wait{}); err != nil {
			return err
		}
		messages += len(batch)
	}
	n.log.SetReadable(n.log.End())
	a.Number["end"], a.Number["messages"] = float64(n.log.End()), float64(messages)
	if _, err := n.log.FlushNow(ctx); err != nil { // or the disk would be busy while others measure
		return err
	}
	return n.disp.Dispatched().Wait(ctx, n.log.End())
}

// acked waits until that many slaves are in sync and have all that is in the log. The mark alone would not do: it stays where
// a slave brought it that has left since.
func (p *process) acked(ctx context.Context, args *worker.Args, _ *worker.Answer) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	m, slaves := p.leader.master, args.Int("slaves")
	for changes := m.InSyncChanged(); ; {
		seen := changes.Load()
		if m.InSync() >= slaves {
			return m.Acked(slaves).Wait(ctx, p.node.log.End())
		}
		if err := changes.Wait(ctx, seen+1); err != nil {
			return err
		}
	}
}

// put measures puts of `callers` goroutines that each wait for `acks` slaves before the next one; 0: for none.
func (p *process) put(ctx context.Context, args *worker.Args, a *worker.Answer) (err error) {
	callers, acks := args.Int("callers"), args.Int("acks")
	body := make([]byte, args.Int("body"))
	ctx, cancel := context.WithCancel(ctx)
	followed := make(chan struct{})
	go func() {
		defer close(followed)
		p.raiseReadable(ctx, acks)
	}()
	*a, err = worker.Loop(callers, args.Duration("time"), func(i int) func() error {
		m := store.Message{Topic: topic, QueueID: int32(i % queues), Body: body} //nolint:gosec // a small number
		return func() error { return putOne(ctx, p.leader.store, &m, store.Wait{Acks: acks}) }
	})
	cancel()
	<-followed
	return err
}

// raiseReadable does what the role does on a writable master: readers see what enough slaves have.
func (p *process) raiseReadable(ctx context.Context, acks int) {
	mark := p.node.log.Written()
	if acks > 0 {
		mark = p.leader.master.Acked(acks)
	}
	for mark.Wait(ctx, p.node.log.Readable().Load()+1) == nil {
		p.node.log.SetReadable(mark.Load())
	}
}

func putOne(ctx context.Context, s *store.Store, m *store.Message, w store.Wait) error {
	r, err := s.Put(ctx, m, w)
	switch {
	case err != nil:
		return err
	case r.Status != store.PutOK:
		return errors.Join(errors.New("a put was not PUT_OK"), r.Err)
	}
	return nil
}
