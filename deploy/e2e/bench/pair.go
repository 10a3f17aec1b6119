package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/spawn"
	"github.com/tandemlog/tandem/pkg/testkit/worker"
)

// pair is a sync master and its slave as users run them.
type pair struct {
	master, slave *child
	addr          string
	folders       []string
	folder        func() string // makes the name of a node's
	fileSize      int           // of the log, bytes
}

// storages returns this round's pair.
func (v *revision) storages(ctx context.Context) (*pair, error) {
	if v.pair == nil {
		v.pair = &pair{folder: v.folder, fileSize: putFile}
		if err := v.pair.open(ctx, v); err != nil {
			return nil, err
		}
		if err := v.pair.fill(ctx); err != nil {
			return nil, err
		}
	}
	return v.pair, nil
}

// open starts both on new folders.
func (p *pair) open(ctx context.Context, v *revision) (err error) {
	if p.master, p.addr, err = p.start(ctx, v, "master", "brokerRole: SYNC_MASTER"); err != nil {
		return err
	}
	if p.slave, _, err = p.start(ctx, v, "slave", "brokerId: 1", "brokerRole: SLAVE", fmt.Sprintf("master: {address: %q}", p.addr)); err != nil {
		return err
	}
	c, err := client.Dial(ctx, client.Options{Addresses: []string{p.addr}})
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // nothing is under way
	admin, err := c.Admin(p.addr)
	if err != nil {
		return err
	}
	return p.master.await(ctx, "the slave in sync", func() (bool, error) {
		st, err := admin.Status(ctx)
		return err == nil && st.GetOpen() && st.GetInSyncSlaves() == 1, nil // it starts
	})
}

// fill puts until the first file is full: the one that follows was made ahead, as all later ones are.
func (p *pair) fill(ctx context.Context) error {
	c, err := client.Dial(ctx, client.Options{Addresses: []string{p.addr}})
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // nothing is under way
	const body = 32 << 10
	var failed error
	err = c.Producer(client.ProducerOptions{}).Stream(ctx, func(s *client.Sender) error {
		m := &client.Message{Topic: "benchmark", Body: make([]byte, body)}
		for range p.fileSize / body {
			if _, err := s.Send(ctx, m, func(o client.Outcome) { failed = errors.Join(failed, o.Err) }); err != nil {
				return err
			}
		}
		return nil
	})
	return errors.Join(failed, err)
}

// start starts one node with these lines of configuration besides those that all have.
func (p *pair) start(ctx context.Context, v *revision, name string, more ...string) (*child, string, error) {
	port, err := v.ports.Take(2)
	if err != nil {
		return nil, "", err
	}
	dir, addr := p.folder(), spawn.Loopback(port)
	p.folders = append(p.folders, dir)
	c, err := v.service(ctx, "storage", name, dir, append(more,
		"storePathRootDir: "+dir, "listen: "+addr, "haListen: "+spawn.Loopback(port+1),
		fmt.Sprintf("mappedFileSizeCommitLog: \"%d\"", p.fileSize),
		fmt.Sprintf("ha: {congestionControl: %q}", v.congestion))...)
	return c, addr, err
}

// end kills both.
func (p *pair) end() error {
	if p == nil {
		return nil
	}
	p.slave.end()
	p.master.end()
	return removeAll(p.folders)
}

// putBy measures puts of 200 bytes by a client, so many under way at a time: over one stream or, plain, by as many callers.
func putBy(plain string, under, acks int) measurement {
	return func(ctx context.Context, v *revision, name string) (map[string]float64, error) {
		p, err := v.storages(ctx)
		if err != nil {
			return nil, err
		}
		return p.measure(ctx, v, name, acks, calls{plain: plain, under: under, body: bodySize, time: v.time})
	}
}

// calls are what the client of whole services does.
type calls struct {
	plain string // not empty: by as many callers, not over one stream
	under int    // under way at a time
	body  int    // bytes
	time  time.Duration
}

// String returns the arguments of the program load.
func (c calls) String() string {
	return fmt.Sprintf("under=%d body=%d time=%s plain=%s", c.under, c.body, c.time, c.plain)
}

func (p *pair) measure(ctx context.Context, v *revision, name string, acks int, c calls) (map[string]float64, error) {
	client, err := v.load(ctx)
	if err != nil {
		return nil, err
	}
	all := map[string]process{"client": helper{client}, "master": p.master, "slave": p.slave}
	return v.watched(name, all, func() (worker.Answer, error) {
		return client.Do("put addr=%s acks=%d %v", p.addr, acks, c)
	})
}
