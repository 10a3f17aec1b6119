package scale

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

const byGRPC, byClassic = "gRPC", "classic"

// sender sends a message of 1 KiB to the topic of its account. Sends may be concurrent.
type sender func() error

// newSender connects a client of one protocol, until ctx ends.
func newSender(ctx context.Context, protocol, addr, name string) sender {
	const body, queues, timeout = 1 << 10, 4, 15 * time.Second
	account := light.Account{Name: name, Secret: accountSecret}
	if protocol == byGRPC {
		m := newMember(ctx, addr, name)
		m.Topic, m.Account, m.Padding = name, account, make([]byte, body-8)
		return func() error { return m.Send(ctx, &v2.SystemProperties{}) }
	}
	conn := light.NewConn(ctx, addr)
	conn.Account = account
	p := newProducer(name, queues, body, conn)
	p.Timeout = timeout
	return p.Send
}

// floodCounts counts the neighbour's sends.
type floodCounts struct{ offered, stored, refused, allowed int }

// flood is the neighbour. It prints a line after leadIn, goes on so long, and prints its counts when all is answered.
func flood(ctx context.Context, protocol, addr string, rate int, length time.Duration) {
	send := newSender(ctx, protocol, addr, noisyAccount)
	var t floodCounts
	var mu sync.Mutex
	var all sync.WaitGroup
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	time.AfterFunc(leadIn, func() { fmt.Println("floods") })
	length += leadIn
	for began := time.Now(); time.Since(began) < length; <-tick.C {
		for due := int(min(time.Since(began), length).Seconds() * float64(rate)); t.offered < due; t.offered++ {
			all.Go(func() {
				err := send()
				mu.Lock()
				defer mu.Unlock()
				if err == nil {
					t.stored++
				} else if errors.Is(err, light.ErrBusy) {
					t.refused++
				}
			})
		}
	}
	all.Wait()
	fmt.Println(t.offered, t.stored, t.refused)
}
