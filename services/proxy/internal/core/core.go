package core

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/rocketmq/compression"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
	"github.com/tandemlog/tandem/services/proxy/internal/usage"
)

// Options are the limits and the telemetry of a Core.
type Options struct {
	Gate        *access.Gate
	CheckTypes  bool // enforce message.type of topics
	MaxReceives int  // that wait at coordinators
	Memory      overload.Sizes

	Log   *slog.Logger
	Meter metric.Meter
}

// Core serves the clients of one proxy. Its methods may be called concurrently.
type Core struct {
	*route.Cluster
	Gate      *access.Gate
	Producers *Producers
	// Clients counts those that are connected, and the others count messages. The protocols add to them.
	Clients, Sent, Delivered, Acknowledged atomic.Int64
	// Usage counts for each client and account.
	Usage usage.Meter

	// Waiting is the memory of parked pulls and receives. Sends do not use it.
	Waiting overload.Budget
	Answers *overload.Answers
	Limits  overload.Limits

	o                Options
	receives, parked atomic.Int64
	polls            atomic.Int64  // under way
	decompressions   chan struct{} // has a value for each that is under way
	lines            lines
	waits            waits
	renewals         renewals
	unordered        Generations[Subscription, bool] // the subscriptions of which warnOfLostOrder has warned
	liteGroups       Generations[Subscription, bool] // whether the group was lite at its last receive
	dismissedAt      Generations[memberKey, time.Time]
	rotations        Generations[consumerKey, *rotation]
	durations        metric.Float64Histogram
	series           sync.Map // Outcome -> *series
}

// New makes a core.
func New(o Options, cluster *route.Cluster) *Core {
	c := &Core{Cluster: cluster, Gate: o.Gate, Producers: newProducers(cluster.Brokers()), o: o}
	c.Waiting.Size, c.lines.most = o.Memory.Waiting, o.MaxReceives
	c.Answers = overload.NewAnswers(o.Memory.Answers, &c.Limits, o.Log)
	c.decompressions = make(chan struct{}, max(o.Memory.Answers/compression.MaxPlain/2, 1))
	c.waits.left = map[waitKey][]*wait{}
	set := instrument.New(o.Meter)
	c.durations = set.Seconds("proxy.call.duration", "Calls by method and by the code of their answer",
		.0005, .001, .0025, .005, .01, .025, .1, .25, 1, 2.5, 10)
	set.Gauge("proxy.clients", "{client}", "Open Telemetry streams", c.Clients.Load)
	set.Gauge("proxy.receives", "{call}", "Receives under way", c.receives.Load)
	set.Gauge("proxy.waiting.memory", "By", "What parked pulls and receives hold", c.Waiting.Used)
	set.Gauge("proxy.answers.memory", "By", "What is reserved for answers, or not written yet", c.Answers.Used)
	set.Totals("proxy.stalled.connections", "{connection}", "Connections closed as their clients read nothing",
		func(see instrument.Observe) { see(c.Limits.Count(overload.LimitStalls)) })
	set.Totals("proxy.messages", "{message}", "Messages sent, delivered and acknowledged", func(see instrument.Observe) {
		see(c.Sent.Load(), attribute.String("step", "sent"))
		see(c.Delivered.Load(), attribute.String("step", "delivered"))
		see(c.Acknowledged.Load(), attribute.String("step", "acknowledged"))
	})
	set.Totals("proxy.sends.refused", "{call}", "Sends refused for overload, by what is the limit", c.observeRefusedSends)
	set.LogErr(o.Log)
	return c
}

// Outcome is a method with the code of its answer, in the words of their protocol.
type Outcome struct{ Method, Code string }

type series struct {
	labels []metric.RecordOption
	logged atomic.Int64 // the period of logEvery that had the last line
}

const logEvery = 10 * time.Second

func (c *Core) seriesOf(o Outcome) *series {
	v, ok := c.series.Load(o)
	if !ok {
		labels := metric.WithAttributes(attribute.String("method", o.Method), attribute.String("code", o.Code))
		v, _ = c.series.LoadOrStore(o, &series{labels: []metric.RecordOption{labels}})
	}
	return v.(*series) //nolint:errcheck // the map holds nothing else
}

// Measure records a call that has ended.
func (c *Core) Measure(ctx context.Context, o Outcome, took time.Duration) {
	c.durations.Record(ctx, took.Seconds(), c.seriesOf(o).labels...)
}

// MayLog reports true once in ten seconds for each outcome: a client in a loop must not fill the log.
func (c *Core) MayLog(o Outcome) bool {
	period := time.Now().UnixNano() / int64(logEvery)
	return c.seriesOf(o).logged.Swap(period) != period
}

// Qualify puts the name of its broker group before a handle or an id of that group.
func Qualify(b *route.Broker, id string) string {
	if id == "" {
		return ""
	}
	return b.Name + "/" + id
}

// Resolve undoes Qualify; what says what the text is.
func (c *Core) Resolve(text, what string) (*route.Broker, string, error) {
	name, id, _ := strings.Cut(text, "/")
	if b := c.Broker(name); b != nil && id != "" {
		return b, id, nil
	}
	return nil, "", ErrForeignHandle.WithMsg("the %s %.64q is of no broker group of this proxy", what, text).
		WithRemedy("pass it on unchanged, and give the broker groups the same names on all proxies")
}
