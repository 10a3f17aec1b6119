// Command nats is one process of a benchmark of NATS JetStream: a server of three, or the client. deploy/e2e/bench starts it
// and tells it what to do, in the way that deploy/e2e/internal/worker describes.
//
//	serve      a server: id, dir, listen, routes (all servers' addresses among themselves, its own at the place `id`)
//	connect    a client: makes a stream of three replicas, and finds its leader among addrs
//	load       under, time: callers that each wait for the acknowledgement, 64 on a connection to the leader
//	ingest     under, time: one publisher by fast ingest, with about so many messages not acknowledged
package main

import (
	"context"
	"net/netip"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/synadia-io/orbit.go/jetstreamext"

	"github.com/tandemlog/tandem/deploy/e2e/bench/peers/peer"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/worker"
	"github.com/tandemlog/tandem/pkg/backoff"
)

const (
	subject   = "benchmark"
	bodySize  = 200
	perConn   = 64 // callers
	replicas  = 3
	patience  = time.Minute
	pollEvery = 100 * time.Millisecond
)

func main() {
	w := &process{}
	peer.Main("nats", map[string]peer.Command{"serve": w.serve, "connect": w.connect, "load": w.publish, "ingest": w.ingest})
}

type process struct{ leader string }

// serve starts a server with NATS' own defaults: files, written back by the system.
func (w *process) serve(_ context.Context, args *worker.Args, _ *worker.Answer) {
	routes := strings.Split(args.Text("routes"), ",")
	listen, route := netip.MustParseAddrPort(args.Text("listen")), netip.MustParseAddrPort(routes[args.Int("id")])
	must.Get(server.NewServer(&server.Options{
		ServerName: "n" + args.Text("id"), Host: listen.Addr().String(), Port: int(listen.Port()), NoSigs: true, NoLog: true,
		JetStream: true, StoreDir: filepath.Join(args.Text("dir"), args.Text("id")), JetStreamMaxStore: 4 << 30,
		Cluster: server.ClusterOpts{Name: "benchmark", Host: route.Addr().String(), Port: int(route.Port())},
		Routes:  server.RoutesFromStr("nats://" + strings.Join(routes, ",nats://")),
	})).Start()
}

// connect waits until the servers have made the stream, and keeps the address of its leader.
func (w *process) connect(ctx context.Context, args *worker.Args, _ *worker.Answer) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	addrs := strings.Split(args.Text("addrs"), ",")
	for w.leader == "" {
		err := must.Try(func() { w.leader = addrs[makeStream(ctx, addrs)] })
		if err != nil && !backoff.Sleep(ctx, pollEvery) {
			must.Do(err)
		}
	}
}

func makeStream(ctx context.Context, addrs []string) (leader int) {
	conn := must.Get(nats.Connect("nats://" + strings.Join(addrs, ",nats://")))
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, patience/10)
	defer cancel()
	stream := must.Get(must.Get(jetstream.New(conn)).CreateOrUpdateStream(ctx, jetstream.StreamConfig{
		Name: subject, Subjects: []string{subject}, Storage: jetstream.FileStorage, Replicas: replicas, MaxBytes: 1 << 30,
		AllowBatchPublish: true,
	}))
	group := must.Get(stream.Info(ctx)).Cluster
	must.Hold(group != nil && group.Leader != "" && len(group.Replicas) == replicas-1,
		"the stream has no leader with two followers yet")
	return must.Get(strconv.Atoi(strings.TrimPrefix(group.Leader, "n")))
}

func (w *process) publish(ctx context.Context, args *worker.Args, a *worker.Answer) {
	streams := make([]jetstream.JetStream, (args.Int("under")+perConn-1)/perConn)
	for i := range streams {
		conn := must.Get(nats.Connect("nats://" + w.leader))
		defer conn.Close()
		streams[i] = must.Get(jetstream.New(conn))
	}
	body := make([]byte, bodySize)
	*a = must.Get(worker.Loop(args.Int("under"), args.Duration("time"), func(i int) func() error {
		return func() error {
			_, err := streams[i/perConn].Publish(ctx, subject, body)
			return err
		}
	}))
}

// ingest counts the messages between the warm-up and the end. As many are under way at both moments.
func (w *process) ingest(ctx context.Context, args *worker.Args, a *worker.Answer) {
	const acks = 4
	conn := must.Get(nats.Connect("nats://" + w.leader))
	defer conn.Close()
	flow := jetstreamext.FastPublishFlowControl{Flow: uint16(args.Int("under") / acks), MaxOutstandingAcks: acks}
	publisher := must.Get(jetstreamext.NewFastPublisher(must.Get(jetstream.New(conn)), flow))
	body, d, sent := make([]byte, bodySize), args.Duration("time"), 0
	for warm := time.Now().Add(worker.WarmUp); ; {
		must.Get(publisher.Add(subject, body))
		if passed := time.Since(warm); passed > d {
			break
		} else if passed > 0 {
			sent++
		}
	}
	*a = worker.Rated(float64(sent), d, 0, 0)
	delete(a.Number, "p50 us") // single messages are not acknowledged
	delete(a.Number, "p99 us")
	must.Get(publisher.Close(ctx))
}
