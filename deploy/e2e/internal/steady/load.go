package steady

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// streams is the number of streams that Feed gives a client in each topic.
const streams = 8

// Load is the clients that share a history. One goroutine directs it.
type Load struct {
	*History
	Clients []*Client
	// Env is added to the environment of the clients that start from now on.
	Env []string
	// Command makes the command of a client. A harness replaces it to run the clients in another namespace.
	Command func(ctx context.Context, words ...string) *exec.Cmd
	// Paused keeps Feed from sending.
	Paused atomic.Bool

	dir     string
	feeders rig.Load
}

// NewLoad returns a load without clients, in the folder in which package clients has prepared their programs. That
// folder also gets the history with this name, and the clients' logs.
func NewLoad(dir, history string) *Load {
	return &Load{
		History: NewHistory(filepath.Join(dir, history)), dir: dir,
		Command: func(ctx context.Context, words ...string) *exec.Cmd {
			return exec.CommandContext(ctx, words[0], words[1:]...)
		},
	}
}

// Words returns the command line of a program that works at an address as a member of the groups.
func (l *Load) Words(program []string, address string, groups ...judge.ConsumerGroup) []string {
	words := slices.Concat(program, []string{address, l.Path})
	for _, g := range groups {
		words = append(words, g.Name+":"+g.Topic+":"+cmp.Or(g.Tags, "*"))
	}
	return words
}

// Start adds a client, which must run until Stop or the end of ctx.
func (l *Load) Start(
	ctx context.Context, name string, program []string, address string, groups ...judge.ConsumerGroup,
) *Client {
	c := must.Get(l.Launch(ctx, name, l.Words(program, address, groups...)))
	l.Clients = append(l.Clients, c)
	return c
}

// Launch starts a client that Check and Stop leave alone. It ends with ctx at the latest.
func (l *Load) Launch(ctx context.Context, name string, words []string) (*Client, error) {
	cmd := l.Command(ctx, words...)
	cmd.Dir = l.dir
	cmd.Env = slices.Concat(cmd.Environ(), l.Env, []string{"HOME=" + l.dir})
	input, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	p, err := spawn.Start(name, filepath.Join(l.dir, name+".log"), cmd)
	return &Client{Process: p, Words: words, input: input}, err
}

// Restart ends a client by closing its input, and starts it again. No goroutine may feed it meanwhile.
func (l *Load) Restart(ctx context.Context, c *Client) {
	_ = c.input.Close() // the input of a client that has ended is closed already
	c.Wait()
	*c = *must.Get(l.Launch(ctx, c.Name, c.Words))
}

// Feed has a client send a message to each topic at each interval, until Stop. The names of its streams contain its
// own name, so no other client may have that.
func (l *Load) Feed(ctx context.Context, c *Client, interval time.Duration, topics ...string) {
	l.feeders.Go(ctx, func(ctx context.Context) {
		for n := 0; backoff.Sleep(ctx, interval); {
			if l.Paused.Load() {
				continue
			}
			for _, topic := range topics {
				c.Send(Body(judge.Nth(fmt.Sprintf("%s-%s%d", topic, c.Name, n%streams), n), "good", 0, 8))
			}
			n++
		}
	})
}

// Check reads the new events, and fails if a client has ended.
func (l *Load) Check() {
	l.Read()
	for _, c := range l.Clients {
		if c.Ended() {
			must.Fail("the client %s has ended: %s", c.Name, c.LastLines())
		}
	}
}

// Await reads the history until ok holds. It reports whether that was within the patience.
func (l *Load) Await(ctx context.Context, patience time.Duration, ok func() bool) bool {
	for end := time.Now().Add(patience); ; must.Sleep(ctx, 200*time.Millisecond) {
		l.Check()
		if held := ok(); held || time.Now().After(end) {
			return held
		}
	}
}

// AwaitSends waits until so many producers have a new confirmed send. A client is one producer for each topic.
func (l *Load) AwaitSends(ctx context.Context, patience time.Duration, producers int) {
	began := time.Now()
	var sending []judge.Activity
	held := l.Await(ctx, patience, func() bool {
		sending = slices.DeleteFunc(l.Producers(began, time.Now()), func(a judge.Activity) bool { return a.Done == 0 })
		return len(sending) >= producers
	})
	must.Hold(held, "only %d of %d producers have sent within %v: %+v", len(sending), producers, patience, sending)
}

// Audit waits until the groups have consumed all that is confirmed now. It returns the messages that they still lack
// when the patience ends, and those that were consumed out of order.
func (l *Load) Audit(ctx context.Context, patience time.Duration, groups ...judge.ConsumerGroup) []judge.Finding {
	began := time.Now()
	l.Await(ctx, patience, func() bool { return len(l.Unconsumed(began, groups...)) == 0 })
	return append(l.Unconsumed(began, groups...), l.OutOfOrder(groups...)...)
}

// Stop kills the clients. Their history stays.
func (l *Load) Stop() {
	for _, c := range l.Clients {
		_ = c.Kill() // it may have ended
	}
	l.Clients = nil
	l.feeders.Cancel()
}
