package sim

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/config"
)

const (
	// earliestOnceIn is in how few episodes a group with consume.from=earliest is created, as it reads a whole topic.
	earliestOnceIn = 3
	// earliestPause is the longest pause before the group is created, and again before its consumer starts. So a slave
	// can miss the group, and then stand in for it.
	earliestPause = 30 * time.Second
)

// playEarliestGroup may create a group with consume.from=earliest before ctx ends. Its consumer outlasts the episode.
func (r *run) playEarliestGroup(ctx context.Context, name string) {
	if rand.N(earliestOnceIn) == 0 && backoff.Sleep(ctx, rand.N(earliestPause)) {
		r.startEarliestGroup(ctx, name, rand.N(earliestPause))
	}
}

// startEarliestGroup creates such a group, and starts its consumer after a pause.
func (r *run) startEarliestGroup(ctx context.Context, name string, pause time.Duration) {
	created, group := time.Now(), &config.Group{Name: name, Attributes: map[string]string{"consume.from": "earliest"}}
	call, cancel := context.WithTimeout(context.WithoutCancel(ctx), operatorTimeout)
	defer cancel()
	if create(call, r, r.cluster.GroupTable(), group) {
		backoff.Sleep(ctx, pause)
		r.apps.StartEarliest(name, created)
	}
}
