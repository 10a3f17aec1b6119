package scale

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// In production a crowd runs on other machines. Here it shares the cores with the server and the timed sender, so it is
// a process of its own that does not preempt them when it wakes. With a lower priority it would starve beside a busy
// server, which would then have fewer requests to hold.

const reportEvery = 100 * time.Millisecond

// crowd is a kind of clients that wait at the idle topic.
type crowd struct {
	name    string
	clients int
	wait    time.Duration // of one request
	woken   int           // deliveries of one message
	classic bool
	start   func(ctx context.Context, addr string, i int, all *light.Audience) error
}

func groupOf(client int) string { return fmt.Sprint("idle-", client%idleGroups) }

// idleConsumer starts a broadcasting consumer of the first queues of the idle topic, which are empty.
func idleConsumer(conn *light.Conn, i, queues int, firstWait time.Duration, all *light.Audience) error {
	c := &light.Consumer{
		Conn: conn, ID: fmt.Sprint("client-", i), Group: groupOf(i), Topic: idleTopic, Queues: queues,
		From: make([]int64, queues), FirstWait: firstWait, Audience: all,
	}
	if err := c.Join(); err != nil {
		return err
	}
	c.Start()
	return nil
}

func parkedPulls(count int) crowd {
	return crowd{
		name: "pulls", clients: count / idleQueues, wait: light.PullWait, woken: count / idleQueues, classic: true,
		start: func(ctx context.Context, addr string, i int, all *light.Audience) error {
			return idleConsumer(light.NewConn(ctx, addr), i, idleQueues, 0, all)
		},
	}
}

func idleReceives(count int) crowd {
	clients := count / idleQueues
	return crowd{
		name: "receives", clients: clients, wait: light.ReceiveWait, woken: min(clients, idleGroups),
		start: func(ctx context.Context, addr string, i int, all *light.Audience) error {
			r := &light.Receiver{
				ID: fmt.Sprint("client-", i), Group: groupOf(i), Topic: idleTopic, Queues: idleQueues, Audience: all,
			}
			go r.Run(ctx, addr)
			return nil
		},
	}
}

// crowdReport is what the clients of a crowd have seen since their start.
type crowdReport struct {
	Started                           bool // all of them
	Waiting, Early, Delivered, Failed int
	FirstError                        string
}

// play is the process of a crowd. It prints reports until ctx ends.
func (c crowd) play(ctx context.Context, addr string) {
	debug.SetGCPercent(400)
	var (
		all     light.Audience
		report  crowdReport
		started atomic.Bool
	)
	defer every(ctx, reportEvery, func() {
		counts := all.Take()
		report.Started, report.Waiting, report.Early = started.Load(), int(all.Waiting.Load()), int(all.Early.Load())
		report.Delivered += counts.Good
		report.Failed += counts.Failed
		if report.FirstError == "" && counts.FirstError != nil {
			report.FirstError = counts.FirstError.Error()
		}
		_ = json.NewEncoder(os.Stdout).Encode(report) // a broken pipe ends the process
	})()
	// The clients come over the time for which a request waits, so their requests are renewed at a steady rate.
	began := time.Now()
	inParallel(c.clients, func(i int) error {
		backoff.Sleep(ctx, time.Until(began.Add(c.wait*time.Duration(i)/time.Duration(c.clients))))
		if err := c.start(ctx, addr, i, &all); err != nil {
			all.Fail(err)
		}
		return ctx.Err()
	})
	started.Store(true)
	<-ctx.Done()
}

// crowdProcess is a crowd that runs. The caller kills it.
type crowdProcess struct {
	*spawn.Process
	last atomic.Pointer[crowdReport]
}

func (c crowd) spawn(addr, log string) *crowdProcess {
	reports, out, err := os.Pipe()
	must.Do(err)
	defer out.Close()                                                      //nolint:errcheck // the child has its own descriptor
	cmd := exec.Command("chrt", "--batch", "0", must.Get(os.Executable()), //nolint:noctx // the caller kills it
		"crowd", c.name, fmt.Sprint(c.clients*idleQueues), addr)
	cmd.Stdout = out
	p := &crowdProcess{Process: must.Get(spawn.Start("the crowd", log, cmd))}
	p.last.Store(new(crowdReport))
	go func() {
		defer reports.Close() //nolint:errcheck // it is only read
		for in := json.NewDecoder(reports); ; {
			report := new(crowdReport)
			if in.Decode(report) != nil {
				return
			}
			p.last.Store(report)
		}
	}()
	return p
}

// report returns the latest report, and fails if the process has ended.
func (p *crowdProcess) report() crowdReport {
	if p.Ended() {
		must.Do(fmt.Errorf("the crowd has ended%s", p.LastLines()))
	}
	return *p.last.Load()
}
