package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/harness"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// The topics that the programs of clients.Steady send to, with their types, and the topic of each consumer group.
var (
	topics         = map[string]string{"normal": "NORMAL", "fifo": "FIFO", "tx": "TRANSACTION"}
	consumerGroups = map[string]string{"push": "normal", "simple": "normal", "fifo": "fifo", "tx": "tx"}
)

const (
	sendInterval  = 200 * time.Millisecond // of each client to each topic
	messageGroups = 8                      // of each client
)

// load is the two clients. Each sends to all topics and is a member of all consumer groups.
type load struct {
	history   string // file
	processes []*spawn.Process
	feeders   harness.Load
	cancel    context.CancelFunc // kills the clients
}

// start starts a load that must be stopped, also after a failure.
func (l *load) start(ctx context.Context, k *kube, dir, endpoint string, programs map[string][]string) {
	ctx, l.cancel = context.WithCancel(ctx)
	must.Do(os.WriteFile(l.history, nil, 0o600))
	arguments := []string{endpoint, l.history}
	for group, topic := range consumerGroups {
		arguments = append(arguments, group+":"+topic+":*")
	}
	for name, words := range programs {
		cmd := k.command(ctx, slices.Concat(words, arguments)...)
		cmd.Dir = dir
		input := must.Get(cmd.StdinPipe())
		p := must.Get(spawn.Start(name, filepath.Join(dir, name+".log"), cmd))
		l.processes = append(l.processes, p)
		l.feeders.Go(ctx, func(ctx context.Context) { feed(ctx, name, input) })
	}
}

// feed tells a client what to send.
func feed(ctx context.Context, name string, input io.Writer) {
	for n := 0; backoff.Sleep(ctx, sendInterval); n++ {
		for topic := range topics {
			stream := fmt.Sprintf("%s-%s%d", topic, name, n%messageGroups)
			_, _ = fmt.Fprintln(input, topic, stream, n, "good", 0, "padding") // account reports a client that has ended
		}
	}
}

func (l *load) stop() {
	l.cancel()
	for _, p := range l.processes {
		p.Wait()
	}
	l.feeders.Stop()
}

// account returns what has happened so far.
func (l *load) account() (*account, error) {
	text, err := os.ReadFile(l.history)
	for _, p := range l.processes {
		if p.Ended() {
			err = errors.Join(err, fmt.Errorf("the client %s has ended: %s", p.Name, p.LastLines()))
		}
	}
	if err != nil {
		return nil, err
	}
	return readAccount(string(text))
}
