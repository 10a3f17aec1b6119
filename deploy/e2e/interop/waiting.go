package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
)

// The names are those of peer/Waiting.java.
const (
	waitingTopic, waitingGroup = "Waiting", "waiting"
	retryTopic                 = "%RETRY%" + waitingGroup

	waitingLevels = "1s 20s"
	waitingTime   = 20_000 // milliseconds; the second level
	ofEachKind    = 5
)

// order is a command of peer/Waiting.java. A message whose name has "never" must not be delivered.
type order struct {
	name, how string
	n         int
}

var (
	// finished are done with before the kill: the next one may repeat them.
	finished = []order{
		{"never-rolled-back", "half", 2},
		{"committed", "half", 1},
		{"old-level", "level", 1},
		{"old-retry", "retry", 1},
		{"old-timer", "timer", 1000},
	}
	// unfinished wait at the kill. Those that must not come would come before the others.
	unfinished = []order{
		{"never-open", "half", 0},
		{"open", "half", 0},
		{"never-recalled", "recall", waitingTime - 2000},
		{"level", "level", 2},
		{"retry", "retry", 2},
		{"timer", "timer", waitingTime},
	}
)

// copies are the store times of the messages of both topics, by key.
type copies map[string][]int64

// holder is the broker or Tandem, while it has the folder.
type holder struct {
	name string
	send func(ctx context.Context, key string, o order) error
	read func(ctx context.Context, topic string, into copies) error
}

// handed is a folder that goes from a broker to Tandem and back.
type handed struct {
	*judge
	store    string
	timers   bool
	stops    bool             // Tandem is stopped, not killed: then the broker repeats nothing
	earliest map[string]int64 // of each message that must come
	left     []string         // keys of those that waited at the last kill
	killed   int64
	excused  bool // the broker may deliver what Tandem has recalled
	results  []string

	tandem *node
	config *configNode
}

func takeOver(ctx context.Context, s *stage, version string) (string, error) {
	return handOver(ctx, s, version, false)
}

func giveBack(ctx context.Context, s *stage, version string) (string, error) {
	return handOver(ctx, s, version, true)
}

func handOver(ctx context.Context, s *stage, version string, stops bool) (_ string, err error) {
	h := &handed{
		judge: &judge{stage: s, q: s.q}, store: filepath.Join(s.dir, "store"), timers: version >= "5",
		earliest: map[string]int64{}, stops: stops,
	}
	if h.names, h.nameServer, err = s.nameServer(ctx, s.q); err != nil {
		return "", err
	}
	if h.client, err = s.program(ctx, s.q, "Waiting", h.nameServer); err != nil {
		return "", err
	}
	err = steps(ctx, h.brokerLeaves, h.tandemDelivers, h.tandemStops, h.tandemLeaves, h.brokerDelivers)
	return strings.Join(h.results, "; "), err
}

func (h *handed) startBroker(ctx context.Context, name string, more ...string) (*broker, holder, error) {
	b, err := h.master(ctx, name, h.store, append(more, "messageDelayLevel="+waitingLevels, "timerWheelEnable=true",
		"recallMessageEnable=true", "transactionTimeOut=1000", "transactionCheckMax=1000")...)
	return b, holder{"RocketMQ", h.brokerSends, h.brokerReads}, err
}

func (h *handed) brokerSends(ctx context.Context, key string, o order) error {
	_, _, err := h.client.Ask(ctx, "%s %s %d", o.how, key, o.n)
	return err
}

func (h *handed) brokerReads(ctx context.Context, topic string, into copies) error {
	_, lines, err := h.client.Ask(ctx, "read %s", topic)
	for _, line := range lines {
		key, at := "", int64(0)
		if _, err := fmt.Sscan(line, &key, &at); err != nil {
			return err
		}
		into[key] = append(into[key], at)
	}
	return err
}

func (h *handed) brokerLeaves(ctx context.Context) error {
	b, broker, err := h.startBroker(ctx, "first")
	if err != nil {
		return err
	}
	h.earliest["first"] = 0
	err = await(ctx, "a route", func() (bool, error) { return broker.send(ctx, "first", order{how: "level"}) == nil, nil })
	if err != nil {
		return err
	}
	return h.leave(ctx, broker, b.Kill)
}

func (h *handed) brokerDelivers(ctx context.Context) error {
	_, broker, err := h.startBroker(ctx, "second", "transactionCheckInterval=2000")
	if err != nil {
		return err
	}
	if h.excused = !h.stops && strings.HasPrefix(h.q.Version, "5.3."); h.excused {
		h.say("RocketMQ 5.3 has its own form of deletion marks and ignores Tandem's: recalls are not checked")
	} else if h.excused = !h.stops && h.timers && time.Now().UnixMilli()-h.killed > waitingTime-6000; h.excused {
		h.say("the broker started late, and RocketMQ ignores the recall of what is overdue: recalls are not checked")
	}
	return h.takesOver(ctx, broker)
}

func (h *handed) ofTandem() holder { return holder{"Tandem", h.tandemSends, h.tandemReads} }

func (h *handed) tandemSends(ctx context.Context, key string, o order) error {
	m := &client.Message{Topic: waitingTopic, QueueId: new(int32(0)), Keys: []string{key}, Body: []byte(key)}
	switch o.how {
	case "retry":
		m.Topic, m.ReconsumeTimes, m.Properties = retryTopic, 1, map[string]string{"RETRY_TOPIC": "Failing"}
		fallthrough
	case "level":
		m = client.WithDelayLevel(m, o.n)
	case "half":
		m = client.AsHalf(m, waitingGroup)
	default:
		m = client.WithDelay(m, time.Duration(o.n)*time.Millisecond)
	}
	p := h.tandem.Producer(client.ProducerOptions{})
	r, err := p.Put(ctx, m)
	switch {
	case r.GetStatus() != client.StatusOK:
		err = cmp.Or(err, fmt.Errorf("the put is answered %v", r))
	case o.how == "recall":
		_, err = p.Recall(ctx, waitingTopic, r.GetRecallHandle())
	case o.how == "half" && o.n > 0:
		err = p.EndTransaction(ctx, waitingGroup, r.GetTransactionId(), client.Decision(o.n))
	}
	return err
}

func (h *handed) tandemReads(ctx context.Context, topic string, into copies) error {
	r, err := h.tandem.Reader().Get(ctx, &client.GetRequest{Topic: topic, MaxMessages: 1024})
	for _, m := range r.GetMessages() {
		key := string(m.GetMessage().GetBody())
		if topic == retryTopic && m.GetReconsumeTimes() != 1 {
			return fmt.Errorf("%s has %d reconsume times, due is 1", key, m.GetReconsumeTimes())
		}
		into[key] = append(into[key], m.GetStoreTimestamp())
	}
	return err
}

func (h *handed) tandemDelivers(ctx context.Context) (err error) {
	n := h.launcher.Node(0, h.store)
	h.tandem, err = h.startNode(ctx, n, "brokerRole=ASYNC_MASTER", "messageDelayLevel="+waitingLevels,
		"transactionTimeOut=1s", "transactionCheckInterval=1s", "configsync.address="+n.SyncAddr)
	if err != nil {
		return err
	}
	if err := h.tandem.await(ctx, "accepting writes", (*client.NodeStatus).GetOpen); err != nil {
		return err
	}
	if h.config, err = h.configsync(h.tandem); err != nil {
		return err
	}
	var answering sync.WaitGroup
	defer answering.Wait()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	o := client.CheckOptions{Group: waitingGroup, Decide: func(_ context.Context, c *client.Check) client.Decision {
		if strings.Contains(string(c.GetMessage().GetMessage().GetBody()), "never") {
			return client.RollBack
		}
		return client.Commit
	}}
	answering.Go(func() { stop(h.tandem.Producer(client.ProducerOptions{}).AnswerChecks(ctx, o)) })
	return h.takesOver(ctx, h.ofTandem())
}

// tandemStops wants the warning about timed messages at a stop, and starts the storage again.
func (h *handed) tandemStops(ctx context.Context) error {
	const timers, hour = 3, 3_600_000
	for range timers {
		if err := h.tandemSends(ctx, "never-due", order{how: "timer", n: hour}); err != nil {
			return err
		}
	}
	if err := h.tandem.Process.Stop(ctx); err != nil {
		return err
	}
	log, err := h.tandem.Output()
	if !regexp.MustCompile(fmt.Sprintf(`RocketMQ 4\.9.*timed_messages\W+%d\b`, timers)).MatchString(log) {
		return cmp.Or(err, fmt.Errorf("at its stop Tandem does not say that RocketMQ 4.9 would leave %d timers", timers))
	}
	h.say("at a stop Tandem says that RocketMQ 4.9 would leave %d timed messages", timers)
	if err := h.tandem.start(); err != nil {
		return err
	}
	return h.tandem.await(ctx, "accepting writes", (*client.NodeStatus).GetOpen)
}

func (h *handed) tandemLeaves(ctx context.Context) error {
	return h.leave(ctx, h.ofTandem(), func() (err error) {
		if h.stops {
			return errors.Join(h.tandem.Process.Stop(ctx), h.config.Process.Stop(ctx))
		}
		// 4.9 adds missing queue units before it knows its levels, and so delivers their messages at once.
		if h.q.Version < "5" {
			_, err = h.tandem.admin.FlushNow(ctx)
		}
		return errors.Join(err, h.tandem.Kill(), h.config.Kill())
	})
}

// leave has a holder finish some messages, and kills it while others wait.
func (h *handed) leave(ctx context.Context, by holder, kill func() error) error {
	if err := h.sendAll(ctx, by, finished); err != nil {
		return err
	}
	if _, err := h.arrived(ctx, by); err != nil {
		return err
	}
	h.left = nil
	err := errors.Join(h.sendAll(ctx, by, unfinished), kill())
	h.killed = time.Now().UnixMilli()
	h.say("%s ends while %d messages wait", by.name, len(h.left))
	return err
}

func (h *handed) sendAll(ctx context.Context, by holder, orders []order) error {
	for _, o := range orders {
		if !h.timers && (o.how == "timer" || o.how == "recall") {
			continue
		}
		for i := range ofEachKind {
			key, at := fmt.Sprintf("%s-%s-%d", by.name, o.name, i), time.Now().UnixMilli()
			if o.how != "half" && slices.Contains(unfinished, o) {
				at += waitingTime
			}
			if !strings.Contains(key, "never") {
				h.earliest[key], h.left = at, append(h.left, key)
			}
			if err := by.send(ctx, key, o); err != nil {
				return fmt.Errorf("%s: %w", key, err)
			}
		}
	}
	return nil
}

// arrived waits for all messages that must come, and wants no other and none before its time.
func (h *handed) arrived(ctx context.Context, by holder) (got copies, err error) {
	var missing []string
	var unread error // the client may not know the broker yet
	err = await(ctx, by.name+" delivering", func() (bool, error) {
		got, missing = copies{}, nil
		unread = errors.Join(by.read(ctx, waitingTopic, got), by.read(ctx, retryTopic, got))
		for key := range h.earliest {
			if got[key] == nil {
				missing = append(missing, key)
			}
		}
		return unread == nil && missing == nil, nil
	})
	if slices.Sort(missing); err != nil {
		return nil, errors.Join(fmt.Errorf("%w; missing: %v", err, missing), unread)
	}
	for key, times := range got {
		if h.excused && strings.HasPrefix(key, "Tandem-never-recalled") {
			continue
		}
		if at, ok := h.earliest[key]; !ok {
			err = errors.Join(err, fmt.Errorf("%s shows %s", by.name, key))
		} else if times[0] < at {
			err = errors.Join(err, fmt.Errorf("%s shows %s, stored %d ms early", by.name, key, at-times[0]))
		}
	}
	return got, err
}

func (h *handed) takesOver(ctx context.Context, by holder) error {
	got, err := h.arrived(ctx, by)
	if err != nil {
		return err
	}
	var repeated []string
	for key, times := range got {
		if slices.Contains(h.left, key) && times[0] < h.killed {
			return fmt.Errorf("%s was delivered before the kill: this machine is too slow for the scenario", key)
		}
		for _, at := range times[1:] {
			// RocketMQ commits twice when it checks more often than it writes op records.
			if at >= h.killed && !strings.HasPrefix(key, "Tandem-open") {
				repeated = append(repeated, key)
			}
		}
	}
	slices.Sort(repeated)
	result := fmt.Sprintf("%s delivers all %d that waited, %d repeats", by.name, len(h.left), len(repeated))
	h.say("%s: %s %v", h.q.Version, result, repeated)
	h.results = append(h.results, result)
	if len(repeated) > 0 && (h.stops || by.name == "Tandem") {
		return errors.New(result)
	}
	return nil
}
