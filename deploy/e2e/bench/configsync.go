package main

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/worker"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

// configNode is a config sync service as users run it, and a connection to it.
type configNode struct {
	service
	launcher *cluster.Launcher
	conn     *grpc.ClientConn
}

// startConfigNode starts a node without a storage, on the folder of its name, with these settings.
func startConfigNode(l *cluster.Launcher, name, addr string, more ...string) *configNode {
	more = append(more, "storePathRootDir="+filepath.Join(l.Dir, name), "listen="+addr)
	p := l.Process(cluster.ConfigSync, name, more...)
	must.Do(p.Start())
	return &configNode{service{p}, l, must.Get(l.Dial(addr))}
}

func (n *configNode) status(ctx context.Context) (*configsyncv1.StatusResponse, error) {
	return configsyncv1.NewConfigAdminServiceClient(n.conn).Status(ctx, &configsyncv1.StatusRequest{})
}

// await waits until a node's status is as wanted.
func (n *configNode) await(ctx context.Context, what string, ok func(*configsyncv1.StatusResponse) bool) {
	must.Do(n.launcher.Await(ctx, what, func() bool {
		st, err := n.status(ctx)
		return err == nil && ok(st)
	}))
}

// leader returns this round's node that leads without slaves.
func (v *revision) leader(ctx context.Context) *configNode {
	return shared(&v.inRound, "config sync of "+v.name, func() *configNode {
		l := v.launcher(ctx, &v.inRound, cluster.ConfigSync)
		n := startConfigNode(l, "configsync", l.Addr())
		n.await(ctx, "opening", (*configsyncv1.StatusResponse).GetOpen)
		return n
	})
}

// progress is the next commit of a consumer: each goes on in queues of its own.
func progress(consumer int, done int64) *configsyncv1.ConsumerOffset {
	return &configsyncv1.ConsumerOffset{
		Topic: "benchmark", Group: fmt.Sprintf("some-group-name-%03d", consumer), QueueId: int32(done % 8), Offset: done,
	}
}

// commitEach measures commits by callers that make a call for each.
func commitEach(callers int) measurement {
	return func(ctx context.Context, v *revision, name string) figures {
		n := v.leader(ctx)
		client := configsyncv1.NewOffsetServiceClient(n.conn)
		return v.watched(name, v.time, processes{theClient: self, "server": n.service}, func() (worker.Answer, error) {
			return worker.Loop(callers, v.time, func(i int) func() error {
				var done int64
				return func() error {
					done++
					_, err := client.Commit(ctx, &configsyncv1.CommitRequest{Offset: progress(i, done)})
					return err
				}
			})
		})
	}
}

// commitBy measures commits over one stream with so many requests under way, each with so many offsets.
func commitBy(under, offsets int) measurement {
	return func(ctx context.Context, v *revision, name string) figures {
		n := v.leader(ctx)
		var receiver sync.WaitGroup
		defer receiver.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		s := &commitStream{stream: must.Get(configsyncv1.NewOffsetServiceClient(n.conn).CommitStream(ctx))}
		receiver.Go(s.receive)
		var sequence uint64
		got := v.watched(name, v.time, processes{theClient: self, "server": n.service}, func() (worker.Answer, error) {
			return worker.Window(under, v.time, func(done func(error)) error {
				sequence++
				req := &configsyncv1.CommitStreamRequest{Sequence: sequence}
				for i := range offsets {
					req.Offsets = append(req.Offsets, progress(i, int64(sequence)))
				}
				if err := s.expect(done); err != nil {
					return err
				}
				return s.stream.Send(req)
			})
		})
		got[perSecond] *= float64(offsets)
		return got
	}
}

// commitStream ends what was sent when it is answered.
type commitStream struct {
	stream grpc.BidiStreamingClient[configsyncv1.CommitStreamRequest, configsyncv1.CommitStreamResponse]

	mu       sync.Mutex
	pending  []func(error)
	answered uint64
	failed   error
}

func (s *commitStream) expect(done func(error)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending = append(s.pending, done)
	return s.failed
}

func (s *commitStream) receive() {
	for {
		resp, err := s.stream.Recv()
		if err == nil && len(resp.GetFailures()) > 0 {
			err = fmt.Errorf("a commit is refused: %v", resp.GetFailures()[0])
		}
		s.mu.Lock()
		var done []func(error)
		if err != nil {
			done, s.pending, s.failed = s.pending, nil, err
		} else {
			n := resp.GetSequence() - s.answered
			done, s.pending, s.answered = s.pending[:n], s.pending[n:], resp.GetSequence()
		}
		s.mu.Unlock()
		for _, f := range done {
			f(err)
		}
		if err != nil {
			return
		}
	}
}
