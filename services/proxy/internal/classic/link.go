package classic

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// link is a broker group, with what this proxy follows of it.
type link struct {
	*route.Broker
	s          *Server
	advertised string // host:port; empty: the address that the client has connected to
	host       string
	port       uint16 // 0: the port that the client has connected to
	added      []byte // the properties that records get on their way to a client

	serving atomic.Pointer[coordinator.Serving] // its last coordinator
	commits *commits
	ends    ends

	used    once
	reports chan struct{} // capacity 1: groups has some
	notes   chan *configsyncv1.ClientNote
}

// once is an event that goroutines can wait for: the first call of fire closes done.
type once struct {
	done chan struct{}
	fire func()
}

func newOnce() once {
	done := make(chan struct{})
	return once{done, sync.OnceFunc(func() { close(done) })}
}

func newLink(s *Server, b *route.Broker) *link {
	l := &link{
		Broker: b, s: s, used: newOnce(), reports: make(chan struct{}, 1), notes: make(chan *configsyncv1.ClientNote),
	}
	l.commits, l.ends.used, l.ends.queues = newCommits(l), newOnce(), map[queue]*end{}
	l.added = addedProperties(s.o.ClusterName)
	l.serving.Store(&coordinator.Serving{})
	l.locate(s.o)
	return l
}

func (s *Server) useCoordinators() {
	for _, l := range s.links {
		l.used.fire()
	}
}

func nudge(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// keep calls follow again and again, from the first use until ctx ends.
func (l *link) keep(ctx context.Context, used once, what string, follow func() error) {
	select {
	case <-used.done:
	case <-ctx.Done():
	}
	for pause := (backoff.Backoff{Min: 20 * time.Millisecond, Max: time.Second}); ctx.Err() == nil; pause.Wait(ctx) {
		began := time.Now()
		err := follow()
		if e := errdefs.As(err); e != nil && e.Class == errdefs.Unimplemented {
			err = e.WithRemedy("upgrade the nodes of %s: classic consumers need those of this release", l.Name)
		}
		if ctx.Err() == nil {
			l.s.logFailure(what, nil, err)
		}
		if time.Since(began) > time.Minute {
			pause.Reset()
		}
	}
}

// relay keeps the coordinator up to date with the members at this proxy, and takes its views of their groups.
func (l *link) relay(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	l.keep(ctx, l.used, "RelayPullers", func() error {
		return l.Coordinator.ServePullers(ctx, func(stream coordinator.PullerStream, by *coordinator.Serving) error {
			if !proto.Equal(l.serving.Swap(by), by) {
				l.ends.restart()
			}
			for _, c := range l.s.connections() { // this coordinator may have another log, or a reset was missed
				c.doubtAll(l, "")
			}
			l.s.groups.connected(l)
			defer l.s.groups.disconnected(l)
			var sender sync.WaitGroup
			defer sender.Wait()
			ended := make(chan struct{})
			defer close(ended)
			sender.Go(func() { l.report(stream, ended) })
			for {
				news, err := stream.Recv()
				switch {
				case err != nil:
					return err
				case news.GetView() != nil:
					for _, c := range l.s.groups.viewed(l, news.GetView()) {
						c.doubtAll(l, news.GetView().GetGroup())
					}
				case news.GetNote() != nil:
					l.noted(news.GetNote(), &work)
				}
			}
		})
	})
}

// report sends until the stream has ended; its receiver learns why.
func (l *link) report(stream coordinator.PullerStream, ended <-chan struct{}) {
	type request = configsyncv1.RelayPullersRequest
	for err := error(nil); err == nil; {
		select {
		case <-l.reports:
			for _, report := range l.s.groups.take(l) {
				if err == nil {
					err = stream.Send(&request{News: &configsyncv1.RelayPullersRequest_Report{Report: report}})
				}
			}
		case note := <-l.notes:
			err = stream.Send(&request{News: &configsyncv1.RelayPullersRequest_Note{Note: note}})
		case <-ended:
			return
		}
	}
}

// read makes a call at the master storage, or at the slave that stands in for it.
func read[R any](ctx context.Context, l *link, call func(storagev1.MessageServiceClient) (R, error)) (R, error) {
	var resp R
	err := l.Coordinator.AtStorageOf(ctx, l.serving.Load(), func(m storagev1.MessageServiceClient) (err error) {
		resp, err = call(m)
		return err
	})
	return resp, err
}

func (l *link) get(ctx context.Context, req *storagev1.GetRequest) (*storagev1.GetResponse, error) {
	return read(ctx, l, func(m storagev1.MessageServiceClient) (*storagev1.GetResponse, error) { return m.Get(ctx, req) })
}
