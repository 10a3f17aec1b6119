package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/faults"
	"github.com/tandemlog/tandem/pkg/sleep"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// outage is how long a process is gone: longer than ha.failoverTimeout and than a client waits for an answer.
const outage = 6 * time.Second

type run struct {
	*cluster.Cluster
	*cluster.Report

	bin            string
	duration, calm time.Duration
	rate           int

	proxies [2]*faults.Process
	clients map[*spawn.Process]io.Closer // and their input
	history *history
	faults  cluster.Spans
}

func main() {
	r := &run{clients: map[*spawn.Process]io.Closer{}}
	flag.StringVar(&r.bin, "bin", "bin", "folder of the binaries (make build)")
	flag.DurationVar(&r.duration, "duration", 10*time.Minute, "time of the faults; one of each takes about 3 minutes")
	flag.DurationVar(&r.calm, "calm", 12*time.Second, "time between two faults")
	flag.IntVar(&r.rate, "rate", 50, "sends a second of each client to each of the two topics, at most")
	flag.Parse()
	cluster.Main("torture-proxy", r.all)
}

func (r *run) all(ctx context.Context, dir string, report *cluster.Report) error {
	file, err := os.Create(filepath.Join(dir, "history"))
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // only read here
	r.Report, r.history = report, newHistory(file)
	if r.Cluster, err = cluster.Start(ctx, r.bin, dir, 3); err != nil {
		return err
	}
	defer r.Close()
	defer func() {
		for p := range r.clients {
			_ = p.Kill() // or it has ended
		}
	}()
	if err := r.start(ctx, dir, file.Name()); err != nil {
		return err
	}
	if err := r.awaitClients(ctx); err != nil {
		return err
	}
	for began := time.Now(); sleep.For(ctx, r.calm) && time.Since(began) < r.duration; {
		if err := r.strike(ctx); err != nil {
			return err
		}
	}
	return r.finish(ctx)
}

type fault struct {
	name string
	do   func() error
}

func (r *run) plan(ctx context.Context, master int) []fault {
	end := func(how func(*faults.Process), all ...*faults.Process) func() error {
		return func() (err error) {
			for _, p := range all {
				how(p)
			}
			sleep.For(ctx, outage)
			for _, p := range all {
				p.Freeze(false)
				err = errors.Join(err, p.Start())
			}
			return err
		}
	}
	kill, freeze := (*faults.Process).Kill, func(p *faults.Process) { p.Freeze(true) }
	storage, sync := r.Storages[master], r.Syncs[master]
	return []fault{
		{"kill -9 of proxy 0", end(kill, r.proxies[0])},
		{"kill -9 of the master", end(kill, storage)},
		{"kill -9 of the leading config sync node", end(kill, sync)},
		{"planned change of the master", func() error { return r.ChangeMaster(ctx, master) }},
		{"SIGSTOP of the master and its config sync node", end(freeze, storage, sync)},
		{"SIGSTOP of proxy 1", end(freeze, r.proxies[1])}, // the clients have gone there
		{"kill -9 of proxy 1", end(kill, r.proxies[1])},
		{"kill -9 of the master and its config sync node", end(kill, storage, sync)},
		{"SIGSTOP of the master", end(freeze, storage)},
		{"SIGSTOP of the leading config sync node", end(freeze, sync)},
	}
}

func (r *run) strike(ctx context.Context) error {
	master, err := r.Ready(ctx)
	if err != nil {
		return err
	}
	plan, began := r.plan(ctx, master), time.Now()
	f := plan[len(r.faults)%len(plan)]
	r.Say("%s (node %d leads)", f.name, master)
	if err := f.do(); err != nil {
		return err
	}
	if _, err := r.Ready(ctx); err != nil {
		return err
	}
	r.faults = append(r.faults, cluster.Span{From: began, To: time.Now()})
	return r.awaitClients(ctx)
}

// await is Await for something in the history.
func (r *run) await(ctx context.Context, what string, ok func() bool) (failed error) {
	err := r.Await(ctx, what, func() bool {
		r.history.read()
		failed = r.history.err
		for p := range r.clients {
			if p.Ended() {
				failed = fmt.Errorf("%s has ended: %s", p.Name, p.LastLines())
			}
		}
		return failed != nil || ok()
	})
	return errors.Join(err, failed)
}

func (r *run) awaitClients(ctx context.Context) error {
	h := r.history
	h.read()
	had := maps.Clone(h.counts)
	for _, what := range []string{"java sent", "python sent", "java push", "python push", "java simple", "python simple"} {
		if err := r.await(ctx, "the next event "+what, func() bool { return h.counts[what] > had[what] }); err != nil {
			return err
		}
	}
	v := h.judge(r.faults)
	r.Say("  clients work; %d sent, %d failed, %d to be consumed, %d repeats",
		len(h.sent), h.counts["failed"], len(v.lost), v.repeats)
	return nil
}

func (r *run) finish(ctx context.Context) error {
	for _, in := range r.clients {
		_ = in.Close() // await sees a client that has ended
	}
	h := r.history
	err := r.await(ctx, "the last messages", func() bool {
		return h.counts["done"] == 2*len(r.clients) && len(h.judge(nil).lost) == 0
	})
	v := h.judge(r.faults)
	r.Note("faults", "%d", len(r.faults))
	for _, what := range []string{"sent", "failed", "push", "simple", "fifo"} {
		r.Note(what+": Java; Python", "%d; %d", h.counts["java "+what], h.counts["python "+what])
	}
	r.Note("longest time from a send to its consumption", "%v", v.slowest)
	r.None("confirmed and not consumed", v.lost)
	r.None("FIFO messages out of order", v.disordered)
	r.Note("repeats", "%d", v.repeats)
	r.Check("repeats outside of the faults", fmt.Sprint(v.calmRepeats, " of ", v.calm), "< 0.1 %",
		v.calmRepeats*1000 < v.calm)
	return err
}
