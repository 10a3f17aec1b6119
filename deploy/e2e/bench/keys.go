package main

import (
	"context"
	"errors"
	"time"

	"github.com/tandemlog/tandem/pkg/testkit/worker"
)

// keyed is the number of messages, each with a key of its own, that searches choose from.
const keyed = 20_000

// searchBy measures searches by key. It has a pair of its own: a search starts the key index, which puts are measured
// without.
func searchBy(callers int) measurement {
	return func(ctx context.Context, v *revision, name string) (_ map[string]float64, err error) {
		p, err := v.newPair(ctx, v.folder(), putFile)
		defer func() { err = errors.Join(err, p.end()) }()
		if err != nil {
			return nil, err
		}
		client, err := v.worker(ctx, "deploy/e2e/bench/search")
		if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, client.End()) }()
		if _, err := client.Do("keys addr=%s count=%d", p.Addrs[0], keyed); err != nil {
			return nil, err
		}
		all := map[string]process{"client": helper{client}, "master": p.master}
		return v.watched(name, all, func() (worker.Answer, error) {
			return client.Do("search addr=%s count=%d under=%d time=%s", p.Addrs[0], keyed, callers, v.time)
		})
	}
}

// rocketSearch measures the same by threads of RocketMQ's own client.
func rocketSearch(callers int) measurement {
	return func(ctx context.Context, v *revision, name string) (map[string]float64, error) {
		q, err := v.rocketPair(ctx)
		if err != nil {
			return nil, err
		}
		if !q.keyed {
			if _, _, err := q.load.Ask(ctx, "keys %d %d", keyed, bodySize); err != nil {
				return nil, err
			}
			const compile = 10 * time.Second
			if _, err := q.measure(ctx, "search", 64, compile, keyed); err != nil {
				return nil, err
			}
			q.keyed = true
		}
		return v.watched(name, map[string]process{"client": q.client, "master": q.master}, func() (worker.Answer, error) {
			return q.measure(ctx, "search", callers, v.time, keyed)
		})
	}
}
