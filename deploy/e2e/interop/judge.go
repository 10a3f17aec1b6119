package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/rocketmq"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// judge is a name server and RocketMQ's own client. Brokers show it what their folders hold.
type judge struct {
	*stage
	q          *rocketmq.RocketMQ
	names      *spawn.Process
	nameServer string
	client     *rocketClient
}

func (s *stage) judge(ctx context.Context, q *rocketmq.RocketMQ) (_ *judge, err error) {
	j := &judge{stage: s, q: q}
	if j.names, j.nameServer, err = s.nameServer(ctx, q); err != nil {
		return nil, err
	}
	j.client, err = s.rocketClient(ctx, q, j.nameServer)
	return j, err
}

// master starts a broker as master on a folder.
func (j *judge) master(ctx context.Context, name, store string, settings ...string) (*broker, error) {
	settings = append(settings, "brokerId=0", "brokerRole=ASYNC_MASTER", "namesrvAddr="+j.nameServer)
	return j.broker(ctx, j.q, name, store, settings...)
}

// receives wants n different messages of these topics for the consumer group, and returns a line of each: see
// peer/Records.java.
func (j *judge) receives(ctx context.Context, n int, topics ...string) ([]string, error) {
	_, lines, err := j.client.Ask(ctx, "receive %d %s", n, strings.Join(topics, " "))
	if err != nil {
		return nil, err
	}
	slices.Sort(lines)
	if different := len(slices.Compact(slices.Clone(lines))); different != n || len(lines) != n {
		return nil, fmt.Errorf("RocketMQ %s's consumer received %d messages, %d different ones; due are %d",
			j.q.Version, len(lines), different, n)
	}
	return lines, nil
}

// delivers wants the consumer group to receive exactly these messages of the topics, each once.
func (j *judge) delivers(ctx context.Context, want []string, topics ...string) error {
	got, err := j.receives(ctx, len(want), topics...)
	if err != nil {
		return err
	}
	return sameLines(want, got)
}

// folders has stores of other shapes; its README says what is in them.
const folders = "pkg/rocketmq/testdata/folders"

// unpack unpacks one of these folders and returns the store in it.
func (s *stage) unpack(name string) (string, error) {
	dir := filepath.Join(s.dir, name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	tar := exec.Command("tar", "-xzf", filepath.Join(folders, name+".tar.gz"), "-C", dir) //nolint:noctx // it takes no time
	out, err := tar.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("unpack %s: %w: %s", name, err, out)
	}
	return filepath.Join(dir, "store"), nil
}
