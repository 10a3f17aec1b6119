package apps

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

const (
	// recordBytes is about what the log needs for a message, beside its body.
	recordBytes = 200
	// A light producer sends lightSize bytes in each lightPause.
	lightSize, lightPause = 200, 200 * time.Millisecond
	// loadRouteInterval lets the classic clients of a load follow a new master while the load lasts.
	loadRouteInterval = time.Second
	// LoadStartTime is how long the clients of a load have to connect.
	LoadStartTime = 5 * time.Second
)

// Sender is a producer with a connection of its own.
type Sender struct {
	Classic bool
	// Size is the bytes of each body.
	Size int
}

// Stretch is a time in which the senders together offer Rate bytes a second, each an equal part.
type Stretch struct {
	Lasts time.Duration
	Rate  float64
}

// Load is asynchronous sends without retries. Beside its senders it has a classic consumer, whose group has the name of
// the Topic, and a light producer of each protocol, which sends to the LightTopic.
type Load struct {
	Topic, LightTopic string
	Senders           []Sender
	// The first stretch begins after LoadStartTime.
	Stretches []Stretch
}

// offering is a load under way.
type offering struct {
	Load
	begins time.Time

	mu       sync.Mutex // guards the following
	sends    judge.LoadSends
	consumed map[string]time.Time
}

// sendFunc makes one try, and reports whether its error is a refusal for overload.
type sendFunc func(ctx context.Context, id string, body []byte) (isBusy bool, _ error)

// Offer plays a load. After the last answer, the consumer goes on for patience.
func (a *Apps) Offer(ctx context.Context, l Load, patience time.Duration) judge.LoadSends {
	o := &offering{Load: l, begins: time.Now().Add(LoadStartTime), consumed: map[string]time.Time{}}
	runUntil(ctx, func(ctx context.Context) { o.consume(ctx, a) }, func() {
		var all sync.WaitGroup
		for n, s := range l.Senders {
			all.Go(func() { o.produce(ctx, a, n, s, false) })
		}
		for n, s := range []Sender{{true, lightSize}, {false, lightSize}} {
			all.Go(func() { o.produce(ctx, a, n, s, true) })
		}
		all.Wait()
		time.Sleep(patience)
	})
	for i, s := range o.sends {
		o.sends[i].Consumed = o.consumed[s.ID]
	}
	return o.sends
}

// schedule returns the times of a producer's sends, counted from the beginning of the load. The senders take turns,
// so that the rounding to whole messages does not add up.
func (o *offering) schedule(place int, s Sender, isLight bool) (times []time.Duration) {
	var began time.Duration
	due := (float64(place) + 0.5) / float64(len(o.Senders)) // How many pauses are left until the next send.
	for _, stretch := range o.Stretches {
		pause := float64(time.Second) * float64((s.Size+recordBytes)*len(o.Senders)) / stretch.Rate
		if isLight {
			pause = float64(lightPause)
		}
		pauses := float64(stretch.Lasts) / pause
		for ; due < pauses; due++ {
			times = append(times, began+time.Duration(due*pause))
		}
		began, due = began+stretch.Lasts, due-pauses
	}
	return times
}

func (o *offering) produce(ctx context.Context, a *Apps, place int, s Sender, isLight bool) {
	topic, padding := o.Topic, bytes.Repeat([]byte{' '}, s.Size)
	if isLight {
		topic = o.LightTopic
	}
	c := client{Apps: a, name: fmt.Sprint(topic, "-", place)}
	run, send := c.openSender(topic, s, nil)
	runUntil(ctx, run, func() {
		var all sync.WaitGroup
		defer all.Wait()
		for n, at := range o.schedule(place, s, isLight) {
			time.Sleep(time.Until(o.begins.Add(at)))
			all.Go(func() {
				sent := send.try(ctx, fmt.Sprint(c.name, "-", n), padding)
				sent.Light = isLight
				o.mu.Lock()
				defer o.mu.Unlock()
				o.sends = append(o.sends, sent)
			})
		}
	})
}

// try sends a message whose body is the padding, with the id at its beginning.
func (send sendFunc) try(ctx context.Context, id string, padding []byte) judge.LoadSend {
	// A context keeps its children in a map. With the runtime of package replay, a map that has over 7,000 addresses as
	// keys grows until the memory is full.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
	defer cancel()
	sent := judge.LoadSend{ID: id, Bytes: len(padding) + recordBytes, Sent: time.Now(), Answer: "OK"}
	isBusy, err := send(ctx, id, append([]byte(id), padding[len(id):]...))
	if sent.Answered, sent.Confirmed, sent.Busy = time.Now(), err == nil, isBusy; err != nil {
		sent.Answer = err.Error()
	}
	return sent
}

// openSender gives the interceptor, which may be nil, to a gRPC producer.
func (c client) openSender(topic string, s Sender, i grpc.UnaryClientInterceptor) (func(context.Context), sendFunc) {
	if s.Classic {
		return c.openClassicSender(topic)
	}
	return c.openGRPCSender(topic, i)
}

func (c client) openGRPCSender(topic string, i grpc.UnaryClientInterceptor) (run func(context.Context), _ sendFunc) {
	p := (&source{stream: Stream{Topic: topic, Type: v2.MessageType_NORMAL}}).newGRPCProducer(c)
	p.channel.intercept = i
	return p.run, func(ctx context.Context, id string, body []byte) (bool, error) {
		m := p.encode(outgoing{judge.Message{ID: id, Topic: topic}, body})
		resp, err := invoke(ctx, p.grpcClient, p.proxy().SendMessage, &v2.SendMessageRequest{Messages: []*v2.Message{m}})
		return resp.GetStatus().GetCode() == v2.Code_TOO_MANY_REQUESTS || grpcstatus.Code(err) == codes.ResourceExhausted, err
	}
}

func (c client) openClassicSender(topic string) (run func(context.Context), _ sendFunc) {
	p := newClassicClient(c, javaClient, object{"producerDataSet": []object{{"groupName": topic}}}, topic)
	return p.runAlertly, func(ctx context.Context, id string, body []byte) (bool, error) {
		queues := p.routeOf(ctx, topic).queues(topic, permWrite)
		if len(queues) == 0 {
			return false, errNoQueue
		}
		q := queues[rand.N(len(queues))]
		f := sendFields(topic, q, record.AppendProperty(nil, record.PropertyUniqueKey, id))
		f["bname"] = q.Broker
		answer, err := p.callAsync(ctx, q.Broker, request{code: sendMessage, fields: f, body: body})
		// An outage has the same code as an overload, and may leave the message stored.
		isBusy := err == nil && (answer.Code == systemBusy || strings.Contains(answer.Remark, grpcx.ErrOverloaded.Msg))
		return isBusy, answer.failure(err)
	}
}

// runAlertly is run for a client that reads its routes often, and ignores the proxy's requests.
func (c *classicClient) runAlertly(ctx context.Context) {
	c.serve = func(*classicConn, packet) {}
	runUntil(ctx, c.run, func() { every(ctx, loadRouteInterval, loadRouteInterval, c.readRoutes) })
}

// callAsync differs from call in that a timeout leaves the connection open.
func (c *classicClient) callAsync(ctx context.Context, broker string, req request) (packet, error) {
	for repeated := false; ; repeated = true {
		conn, err := c.connect(ctx, c.addressOf(broker))
		if err != nil {
			return packet{}, err
		}
		answer := conn.write(req)
		select {
		case <-ctx.Done():
			return packet{}, ctx.Err()
		case <-conn.broken:
			if len(answer) == 0 {
				return packet{}, net.ErrClosed
			}
			return <-answer, nil
		case p := <-answer:
			if p.Code != goAway || repeated {
				return p, nil
			}
			conn.abandoned.Store(true)
		}
	}
}

func (o *offering) consume(ctx context.Context, a *Apps) {
	c := newClassicConsumer(client{Apps: a, name: o.Topic + "/" + consumerRole}, javaClient, subscription{
		groupName: o.Topic, topic: o.Topic, model: clustering, from: fromFirst, filter: noFilter,
	})
	runUntil(ctx, c.runAlertly, func() {
		var all sync.WaitGroup
		defer all.Wait()
		time.Sleep(time.Until(o.begins))
		for _, q := range c.routeOf(ctx, o.Topic).queues(o.Topic, permRead) {
			all.Go(func() { c.follow(ctx, q, o.noteConsumed, func(error) {}) })
		}
	})
}

func (o *offering) noteConsumed(id string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.consumed[id] = time.Now()
}

// follow pulls a queue from its beginning until ctx ends, and reports the id of each message, and each failure.
func (c *classicConsumer) follow(ctx context.Context, q queue, got func(id string), failed func(error)) {
	for h, next := (&heldQueue{queue: q}), int64(0); ctx.Err() == nil; h.advance(next) {
		answer, err := c.call(ctx, q.Broker, c.pullRequest(h, next))
		if err == nil && answer.Code != pullRetry && answer.Code != pullNotFound {
			next, err = takePulled(answer, next, got)
		}
		if err != nil && !errors.Is(err, context.Canceled) {
			c.logf("cannot pull %v: %v", q, err)
			failed(err)
			backoff.Sleep(ctx, time.Second)
		}
	}
}

// takePulled reports the messages of an answer, and returns where the next pull begins.
func takePulled(answer packet, next int64, got func(id string)) (int64, error) {
	if answer.Code == pullOffsetMoved { // After a failover, RocketMQ's clients go on where this answer says.
		moved, err := strconv.ParseInt(answer.Field("nextBeginOffset"), 10, 64)
		if err != nil {
			return next, answer.refusal()
		}
		return moved, nil
	}
	var v record.View
	for records := answer.body; len(records) > 0; records = records[v.Size:] {
		if err := record.Decode(records, &v); err != nil {
			return next, err
		}
		got(IDOf(v.Body))
		next = v.QueueOffset + 1
	}
	return next, answer.failure(nil)
}
