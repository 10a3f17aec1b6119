package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/worker"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// keyed is the number of messages, each with a key of its own, that searches choose from.
const keyed = 20_000

func key(i int) string { return "key" + strconv.Itoa(i) }

// searchBy measures searches by key. It has a pair of its own: a search starts the key index, which puts are measured
// without.
func searchBy(callers int) measurement {
	return func(ctx context.Context, v *revision, name string) figures {
		v.needs(keysPackage)
		g := v.startStorages(ctx, &v.inProbe, pair)
		putAll(ctx, g.Client, keyed, func(i int) *client.Message {
			return &client.Message{Topic: sendTopic, Body: make([]byte, bodySize), Keys: []string{key(i)}}
		})
		// g.Client would turn to the slave at INDEX_BEHIND, and stay there.
		master := must.Get(client.Dial(ctx, g.ClientOptions(g.Addrs[0])))
		v.inProbe.atEnd(master.Close)
		r := master.Reader()
		must.Do(g.Await(ctx, "the index", func() bool { return errdefs.ReasonOf(find(ctx, r, keyed-1)) != "INDEX_BEHIND" }))
		g.settle(ctx)
		both := processes{theClient: self, "master": g.processes["master"]}
		return v.watched(name, v.time, both, func() (worker.Answer, error) {
			return worker.Loop(callers, v.time, func(int) func() error {
				return func() error { return find(ctx, r, rand.IntN(keyed)) }
			})
		})
	}
}

func find(ctx context.Context, r *client.Reader, i int) error {
	resp, err := r.GetByKey(ctx, &client.GetByKeyRequest{Topic: sendTopic, Key: key(i)})
	if n := len(resp.GetMessages()); err == nil && n != 1 {
		err = fmt.Errorf("%d messages have the key %s", n, key(i))
	}
	return err
}

// rocketSearch measures the same by threads of RocketMQ's own client.
func rocketSearch(callers int) measurement {
	return func(ctx context.Context, v *revision, name string) figures {
		q := v.rocket(ctx)
		shared(&v.inPart, "RocketMQ's keys", func() string {
			return must.Get(q.client.ask(ctx, fmt.Sprint("keys ", keyed, " ", bodySize)))
		})
		return q.measure(ctx, v, name, processes{"master": q.processes["master"]}, "search", callers, keyed)
	}
}
