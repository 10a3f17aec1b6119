package scale

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/backoff"
)

const (
	// A client sends a heartbeat at each beatInterval, and repeats all its subscriptions at every third one.
	beatInterval, beatsPerSync = 10 * time.Second, 3
	// receivePause is the Java client's pause after a receive that has failed.
	receivePause = time.Second
	// fillCallers is how many sends are under way while lite topics are made.
	fillCallers = 256
)

// patiently waits for what takes long on a busy machine.
var patiently = wait.Limit{Patience: cluster.Patience, Pause: 10 * time.Millisecond}

func liteTables() featureTables {
	t := newFeatureTables("LITE")
	t.group.ConsumeMessageOrderly = true
	t.group.Attributes = map[string]string{"lite.bind.topic": featureName, "lite.sub.client.quota": "100000"}
	return t
}

// liteNames is a set of lite topics. The one with the number n belongs to the member n modulo the number of members.
type liteNames struct {
	prefix string
	count  int
}

// name returns a name of the length of a UUID.
func (l liteNames) name(n int) string { return fmt.Sprintf("%s-%0*d", l.prefix, 35-len(l.prefix), n) }

// liteGroup is the members of a lite group, each with a connection of its own, and a producer.
type liteGroup struct {
	members  []*light.Member
	producer *light.Member
	names    atomic.Pointer[liteNames] // that the members want
	// syncing has a lock for each member, so that an older set never replaces a newer one.
	syncing []sync.Mutex

	// deliveries has the times from send to listener. Its failures are messages at the wrong member.
	deliveries light.Tally
	acked      atomic.Int64
	// failures has the calls that have failed in the background.
	failures light.Tally
	// newest has, for each member, when the newest message that it has got was sent, in nanoseconds since 1970.
	newest []atomic.Int64
}

// newMember connects a gRPC client, until ctx ends.
func newMember(ctx context.Context, addr, id string) *light.Member {
	conn := must.Get(grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials())))
	context.AfterFunc(ctx, func() { _ = conn.Close() }) // its calls have ended with ctx
	return &light.Member{Conn: conn, ID: id, Group: featureName, Topic: featureName}
}

// joinLiteGroup starts members that stay in their group until ctx ends.
func joinLiteGroup(ctx context.Context, addr string, members int) *liteGroup {
	const kind = v2.ClientType_LITE_PUSH_CONSUMER
	g := &liteGroup{producer: newMember(ctx, addr, "producer"), newest: make([]atomic.Int64, members)}
	g.syncing = make([]sync.Mutex, members)
	g.names.Store(&liteNames{})
	for i := range members {
		m := newMember(ctx, addr, fmt.Sprint("member-", i))
		g.members = append(g.members, m)
		// The proxy may not know the group yet. The stream has to outlast the wait.
		must.Do(patiently.For(ctx, "a member's start", func(call context.Context) error {
			if err := m.Join(ctx, kind); err != nil {
				return err
			}
			return errors.Join(m.Heartbeat(call, kind), m.Subscribe(call, nil))
		}))
	}
	for i, m := range g.members {
		go func() {
			backoff.Sleep(ctx, beatInterval*time.Duration(i)/time.Duration(members))
			for beat := i; backoff.Sleep(ctx, beatInterval); beat++ {
				g.note(ctx, m.Heartbeat(ctx, kind))
				if beat%beatsPerSync == 0 {
					g.note(ctx, g.sync(ctx, i))
				}
			}
		}()
	}
	return g
}

func (g *liteGroup) note(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil {
		g.failures.Fail(err)
	}
}

// sync sends a member's set.
func (g *liteGroup) sync(ctx context.Context, member int) error {
	g.syncing[member].Lock()
	defer g.syncing[member].Unlock()
	names := g.names.Load()
	var own []string
	for n := member; n < names.count; n += len(g.members) {
		own = append(own, names.name(n))
	}
	return g.members[member].Subscribe(ctx, own)
}

// subscribe divides lite topics among the members, in place of those that they had.
func (g *liteGroup) subscribe(ctx context.Context, names liteNames) {
	g.names.Store(&names)
	inParallel(len(g.members), func(i int) error { return g.sync(ctx, i) })
}

// consume lets the members receive, until stop is called.
func (g *liteGroup) consume(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	for i, m := range g.members {
		all.Go(func() {
			for ctx.Err() == nil {
				batch, err := m.Receive(ctx)
				if g.note(ctx, err); err != nil {
					backoff.Sleep(ctx, receivePause)
				} else if len(batch) > 0 {
					g.listen(i, batch)
					g.ack(ctx, m, batch)
				}
			}
		})
	}
	return func() {
		cancel()
		all.Wait()
	}
}

func (g *liteGroup) listen(member int, batch []*v2.Message) {
	for _, m := range batch {
		age, name := light.Age(m), m.GetSystemProperties().GetLiteTopic()
		if n, err := strconv.Atoi(name[max(0, len(name)-9):]); err != nil || n%len(g.members) != member {
			g.deliveries.Fail(fmt.Errorf("member %d has got a message of the lite topic %q", member, name))
			continue
		}
		g.deliveries.Add(age)
		g.newest[member].Store(max(g.newest[member].Load(), time.Now().Add(-age).UnixNano()))
	}
}

// ack tries a few times, as the Java client does.
func (g *liteGroup) ack(ctx context.Context, m *light.Member, batch []*v2.Message) {
	err := m.Ack(ctx, batch)
	for tries := 1; err != nil && tries < 5 && backoff.Sleep(ctx, receivePause); tries++ {
		err = m.Ack(ctx, batch)
	}
	if g.note(ctx, err); err == nil {
		g.acked.Add(int64(len(batch)))
	}
}

// fill sends so many messages to the members' lite topics in turn, by the classic protocol.
func (g *liteGroup) fill(ctx context.Context, addr string, messages int) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	names, conn := g.names.Load(), light.NewConn(ctx, addr)
	var callers errgroup.Group
	var next atomic.Int64
	for range fillCallers {
		callers.Go(func() error {
			for i := int(next.Add(1) - 1); i < messages; i = int(next.Add(1) - 1) {
				n := i % names.count
				// A busy server refuses some sends, and the proxy may not know the topic at first.
				if conn.SendLite(featureName, names.name(n), n%featureQueues) == nil {
					continue
				}
				limit := wait.Limit{Patience: time.Minute, Pause: 100 * time.Millisecond}
				if err := limit.For(ctx, "a confirmed send", func(context.Context) error {
					return conn.SendLite(featureName, names.name(n), n%featureQueues)
				}); err != nil {
					return err
				}
			}
			return nil
		})
	}
	must.Do(callers.Wait())
}

// awaitAcks waits until the members have acknowledged so many messages since their start.
func (g *liteGroup) awaitAcks(ctx context.Context, messages int) {
	err := patiently.Until(ctx, "the members", func() bool { return g.acked.Load() >= int64(messages) })
	must.Hold(err == nil, "the members have acknowledged only %d of %d messages%s",
		g.acked.Load(), messages, failures(g.failures.Take()))
}

// sendTo sends a message by gRPC to a random lite topic of a member.
func (g *liteGroup) sendTo(ctx context.Context, member int) error {
	names, members := g.names.Load(), len(g.members)
	name := names.name(member + members*rand.N(names.count/members))
	return g.producer.Send(ctx, &v2.SystemProperties{MessageType: v2.MessageType_LITE, LiteTopic: &name})
}

// pace sends to the members in turn, at steadyRate, until ctx ends. It returns when all sends have their answers.
func (g *liteGroup) pace(ctx context.Context) light.Counts {
	var (
		sends   light.Tally
		callers sync.WaitGroup
	)
	began := time.Now()
	for i := 0; backoff.Sleep(ctx, time.Until(began.Add(time.Second*time.Duration(i)/steadyRate))); i++ {
		callers.Go(func() {
			call, cancel := context.WithTimeout(context.WithoutCancel(ctx), sendTimeout)
			defer cancel()
			if err := g.sendTo(call, i%len(g.members)); err != nil {
				sends.Fail(err)
			} else {
				sends.Add(0)
			}
		})
	}
	callers.Wait()
	return sends.Take()
}
