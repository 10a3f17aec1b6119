package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/pkg/testkit/worker"
)

// peer starts a program of peers/, a module of its own so that the product's does not need theirs.
func (r *rig) peer(ctx context.Context, program string) (*worker.Process, error) {
	if r.peers == "" {
		dir, err := r.buildPeers(ctx)
		if err != nil {
			return nil, err
		}
		r.peers = dir
	}
	return worker.Start(ctx, filepath.Join(r.peers, program))
}

// buildPeers uses copies of go.mod and go.sum, which may follow what the product's need.
func (r *rig) buildPeers(ctx context.Context) (string, error) {
	source := filepath.Join(r.revisions[0].tree, "deploy/e2e/bench/peers")
	dir, err := os.MkdirTemp(r.disk, "peers-")
	if err != nil {
		return "", err
	}
	for _, name := range []string{"go.mod", "go.sum"} {
		b, err := os.ReadFile(filepath.Join(source, name))
		if err != nil {
			return "", err
		}
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			return "", err
		}
	}
	_, err = cluster.Output(ctx, source, "go", "build", "-mod=mod",
		"-modfile="+filepath.Join(dir, "go.mod"), "-o", dir+"/", "./...")
	return dir, err
}

// replicas are the processes of another replicated log.
type replicas struct {
	nodes []*worker.Process
	load  *worker.Process // the one that has the callers
}

// startNATS returns three servers with a stream on all of them, and a client.
func (r *rig) startNATS(ctx context.Context, p *replicas) error {
	addrs, err := r.addresses(2 * copies)
	if err != nil {
		return err
	}
	for i, addr := range addrs[:copies] {
		routes := strings.Join(addrs[copies:], ",")
		if _, err := p.nodes[i].Do("serve id=%d dir=%s listen=%s routes=%s", i, r.mem+"/nats", addr, routes); err != nil {
			return err
		}
	}
	if p.load, err = r.peer(ctx, "nats"); err != nil {
		return err
	}
	p.nodes = append(p.nodes, p.load)
	_, err = p.load.Do("connect addrs=%s", strings.Join(addrs[:copies], ","))
	return err
}

// startRaft returns three nodes, of which the first one leads.
func (r *rig) startRaft(_ context.Context, p *replicas) error {
	addrs, err := r.addresses(copies)
	if err != nil {
		return err
	}
	p.load = p.nodes[0]
	for i := copies - 1; i >= 0; i-- {
		if _, err := p.nodes[i].Do("open id=%d dir=%s nodes=%s", i, r.mem+"/raft", strings.Join(addrs, ",")); err != nil {
			return err
		}
	}
	return nil
}

// otherLog returns another replicated log, which is started at its first use and for the whole run.
func (r *rig) otherLog(ctx context.Context, program string) (*replicas, error) {
	if p := r.others[program]; p != nil {
		return p, nil
	}
	p := new(replicas)
	r.others[program] = p
	for range copies {
		n, err := r.peer(ctx, program)
		if err != nil {
			return nil, err
		}
		p.nodes = append(p.nodes, n)
	}
	if program == "nats" {
		return p, r.startNATS(ctx, p)
	}
	return p, r.startRaft(ctx, p)
}

// replicated measures entries of 200 bytes by callers that each wait until a majority has theirs.
func replicated(program string, callers int) measurement { return loadOf(program, "load", callers) }

// fastIngest measures NATS' fastest way to publish, with so many under way.
func fastIngest(under int) measurement { return loadOf("nats", "ingest", under) }

func loadOf(program, command string, under int) measurement {
	return func(ctx context.Context, v *revision, name string) (map[string]float64, error) {
		p, err := v.otherLog(ctx, program)
		if err != nil {
			return nil, err
		}
		all := map[string]process{}
		for i, n := range p.nodes {
			all[fmt.Sprint(program, i)] = helper{n}
		}
		return v.watched(name, all, func() (worker.Answer, error) {
			return p.load.Do("%s under=%d time=%s", command, under, v.time)
		})
	}
}
