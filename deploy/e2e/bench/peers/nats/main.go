// Command nats is one process of a benchmark of NATS JetStream: a server of three, or the client. deploy/e2e/bench starts it
// and tells it what to do, in the way that pkg/testkit/worker describes.
//
//	serve      a server: id, dir, listen, routes (all servers' addresses among themselves, its own at the place `id`)
//	connect    a client: makes a stream of three replicas, and finds its leader among addrs
//	load       under, time: callers that each wait for the acknowledgement, 64 on a connection to the leader
//	ingest     under, time: one publisher by fast ingest, with about so many messages not acknowledged
package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/synadia-io/orbit.go/jetstreamext"

	"github.com/tandemlog/tandem/pkg/testkit/worker"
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
	commands := map[string]worker.Command{"serve": w.serve, "connect": w.connect, "load": w.publish, "ingest": w.ingest}
	if err := worker.Run(context.Background(), os.Stdin, os.Stdout, commands); err != nil {
		fmt.Fprintln(os.Stderr, "nats:", err)
		os.Exit(1)
	}
}

type process struct{ leader string }

func endpoint(addr string) (host string, port int, err error) {
	host, text, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, err
	}
	port, err = strconv.Atoi(text)
	return host, port, err
}

// serve starts a server with NATS' own defaults: files, written back by the system.
func (w *process) serve(_ context.Context, args *worker.Args, _ *worker.Answer) error {
	routes := strings.Split(args.Text("routes"), ",")
	host, port, err := endpoint(args.Text("listen"))
	if err != nil {
		return err
	}
	clusterHost, clusterPort, err := endpoint(routes[args.Int("id")])
	if err != nil {
		return err
	}
	s, err := server.NewServer(&server.Options{
		ServerName: "n" + args.Text("id"), Host: host, Port: port, NoSigs: true, NoLog: true,
		JetStream: true, StoreDir: filepath.Join(args.Text("dir"), args.Text("id")), JetStreamMaxStore: 4 << 30,
		Cluster: server.ClusterOpts{Name: "benchmark", Host: clusterHost, Port: clusterPort},
		Routes:  server.RoutesFromStr("nats://" + strings.Join(routes, ",nats://")),
	})
	if err != nil {
		return err
	}
	s.Start()
	return nil
}

// connect waits until the servers have made the stream, and keeps the address of its leader.
func (w *process) connect(ctx context.Context, args *worker.Args, _ *worker.Answer) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	addrs := strings.Split(args.Text("addrs"), ",")
	for {
		id, err := makeStream(ctx, addrs)
		if err == nil {
			w.leader = addrs[id]
			return nil
		}
		select {
		case <-time.After(pollEvery):
		case <-ctx.Done():
			return err
		}
	}
}

func makeStream(ctx context.Context, addrs []string) (leader int, err error) {
	conn, err := nats.Connect("nats://" + strings.Join(addrs, ",nats://"))
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, patience/10)
	defer cancel()
	stream, err := js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{
		Name: subject, Subjects: []string{subject}, Storage: jetstream.FileStorage, Replicas: replicas, MaxBytes: 1 << 30,
		AllowBatchPublish: true,
	})
	if err != nil {
		return 0, err
	}
	info, err := stream.Info(ctx)
	if err != nil {
		return 0, err
	}
	if info.Cluster == nil || info.Cluster.Leader == "" || len(info.Cluster.Replicas) != replicas-1 {
		return 0, errors.New("the stream has no leader with two followers yet")
	}
	return strconv.Atoi(strings.TrimPrefix(info.Cluster.Leader, "n"))
}

func (w *process) publish(ctx context.Context, args *worker.Args, a *worker.Answer) error {
	streams := make([]jetstream.JetStream, (args.Int("under")+perConn-1)/perConn)
	for i := range streams {
		conn, err := nats.Connect("nats://" + w.leader)
		if err != nil {
			return err
		}
		defer conn.Close()
		if streams[i], err = jetstream.New(conn); err != nil {
			return err
		}
	}
	var err error
	body := make([]byte, bodySize)
	*a, err = worker.Loop(args.Int("under"), args.Duration("time"), func(i int) func() error {
		return func() error {
			_, err := streams[i/perConn].Publish(ctx, subject, body)
			return err
		}
	})
	return err
}

// ingest counts the messages between the warm-up and the end. As many are under way at both moments.
func (w *process) ingest(ctx context.Context, args *worker.Args, a *worker.Answer) error {
	const acks = 4
	conn, err := nats.Connect("nats://" + w.leader)
	if err != nil {
		return err
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	flow := jetstreamext.FastPublishFlowControl{Flow: uint16(args.Int("under") / acks), MaxOutstandingAcks: acks}
	publisher, err := jetstreamext.NewFastPublisher(js, flow)
	if err != nil {
		return err
	}
	body, d, sent := make([]byte, bodySize), args.Duration("time"), 0
	for warm := time.Now().Add(worker.WarmUp); ; {
		if _, err := publisher.Add(subject, body); err != nil {
			return err
		}
		if passed := time.Since(warm); passed > d {
			break
		} else if passed > 0 {
			sent++
		}
	}
	*a = worker.Rated(float64(sent), d, 0, 0)
	delete(a.Number, "p50 us") // single messages are not acknowledged
	delete(a.Number, "p99 us")
	_, err = publisher.Close(ctx)
	return err
}
