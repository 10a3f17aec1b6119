package interop

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/rocketmq"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// jury is a name server and RocketMQ's own client. Brokers show it what their folders hold.
type jury struct {
	*stage
	q          *rocketmq.RocketMQ
	names      *spawn.Process
	nameServer string
	client     *rocketClient
}

func (s *stage) jury(ctx context.Context, q *rocketmq.RocketMQ) *jury {
	j := &jury{stage: s, q: q}
	j.names, j.nameServer = s.nameServer(ctx, q)
	j.client = s.rocketClient(ctx, q, j.nameServer)
	return j
}

// master starts a broker as master on a folder.
func (j *jury) master(ctx context.Context, name, store string, settings ...string) *broker {
	settings = append(settings, "brokerId=0", "brokerRole=ASYNC_MASTER", "namesrvAddr="+j.nameServer)
	return j.broker(ctx, j.q, name, store, settings...)
}

// receives wants n different messages of these topics for the consumer group, and returns a line of each: see
// peer/Records.java.
func (j *jury) receives(ctx context.Context, n int, topics ...string) []string {
	_, lines := j.client.ask(ctx, "receive %d %s", n, strings.Join(topics, " "))
	slices.Sort(lines)
	if different := len(slices.Compact(slices.Clone(lines))); different != n || len(lines) != n {
		must.Fail("RocketMQ %s's consumer received %d messages, %d different ones; due are %d",
			j.q.Version, len(lines), different, n)
	}
	return lines
}

// delivers wants the consumer group to receive exactly these messages of the topics, each once.
func (j *jury) delivers(ctx context.Context, want []string, topics ...string) {
	must.Dof(sameLines(want, j.receives(ctx, len(want), topics...)), "RocketMQ %s's consumer", j.q.Version)
}

// folders has stores of other shapes; its README says what is in them.
const folders = "pkg/rocketmq/testdata/folders"

// unpack unpacks one of these folders and returns the store in it.
func (s *stage) unpack(ctx context.Context, name string) string {
	rig.Unpack(ctx, filepath.Join(folders, name+".tar.gz"), filepath.Join(s.dir, name))
	return filepath.Join(s.dir, name, "store")
}
