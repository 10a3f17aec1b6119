package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/faults"
)

// pair is the part of the story about a group of two, which elects no master. Its nodes are always processes.
type pair struct {
	*cluster.Cluster
	app  *application
	open map[string]bool // the bodies that were sent and not yet received
}

func playPair(ctx context.Context, bin, dir string) (err error) {
	step("The master of a pair is killed with -9, and a consumer goes on at the slave")
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(ctx, "x-mq-client-id", "demo"), 4*patience)
	defer cancel()
	l, p := cluster.NewLauncher(bin, filepath.Join(dir, "pair")), &pair{open: map[string]bool{}}
	defer func() { err = errors.Join(err, l.Deaths(), l.Close()) }()
	if p.Cluster, err = l.Start(ctx, 2, "mappedFileSizeCommitLog=16MiB"); err != nil {
		return err
	}
	for _, act := range []func(context.Context) error{p.begin, p.loseMaster, p.bringBack} {
		if err := act(ctx); err != nil {
			return fmt.Errorf("a pair: %w", err)
		}
	}
	return nil
}

// begin leaves the consumer with a backlog.
func (p *pair) begin(ctx context.Context) error {
	const topic = "DemoPair"
	slave := p.Nodes[1]
	conn, err := p.Dial(slave.ProxyAddr)
	if err = errors.Join(err, p.AddTopic(ctx, topic, "NORMAL"), p.AddProxy(ctx, slave)); err != nil {
		return err
	}
	if p.app, err = newApplication(ctx, conn, slave.ProxyAddr, topic); err != nil {
		return err
	}
	for _, prefix := range []string{"a", "b", "c"} {
		sent, err := p.app.sendMany(ctx, prefix)
		if maps.Copy(p.open, sent); err != nil {
			return err
		}
	}
	got, err := p.app.receive(ctx, patience/2)
	say("a sync master and one slave as processes: %d messages are sent through a proxy, %d received", len(p.open), len(got))
	for _, body := range got {
		delete(p.open, body)
	}
	return err
}

func (p *pair) loseMaster(ctx context.Context) error {
	faults.Kill(p.Nodes[0].Processes()...)
	began, waiting := time.Now(), len(p.open)
	if err := p.app.receiveAll(ctx, p.open); err != nil {
		return err
	}
	if p.Status(ctx, 1).GetOpen() {
		return errors.New("the slave has become master")
	}
	say("no node is master and no operator acts: the consumer has the other %d after %v",
		waiting, time.Since(began).Round(time.Millisecond))
	return nil
}

func (p *pair) bringBack(ctx context.Context) error {
	if err := p.Heal(); err != nil {
		return err
	}
	if _, err := p.Ready(ctx); err != nil {
		return err
	}
	sent, err := p.app.sendMany(ctx, "d")
	if err = errors.Join(err, p.app.receiveAll(ctx, sent)); err == nil {
		say("the master is back: %d more are sent and received", sendsPerTopic)
	}
	return err
}
