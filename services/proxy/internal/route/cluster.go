package route

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/client/roster"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/datapath/consume"
	"github.com/tandemlog/tandem/services/internal/datapath/inprocess"
	"github.com/tandemlog/tandem/services/internal/datapath/lane"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
)

// avoidAfterFailure is how long a broker group that has failed a send is avoided, if another one can serve.
const avoidAfterFailure = 3 * time.Second

// Addresses are the nodes of one broker group.
type Addresses struct {
	Name                  string
	Storages, ConfigSyncs []string
	// HasDefaultName says that the configuration gives the broker group no name, so Name is the default.
	HasDefaultName bool
}

// Options describe the cluster.
type Options struct {
	// Brokers are sorted by name: their order decides the queue of an ordering key.
	Brokers []Addresses
	// ClusterName is the name that classic clients see. If it is empty, they see the nodes' name.
	ClusterName     string
	TLS             grpcx.TLS
	Credentials     grpcx.Credentials // They identify this proxy at the nodes, and may be nil.
	MaxMessageBytes int               // It is the largest size of a gRPC message in bytes.
	// AutoCreateTopics and AutoCreateGroups create unknown names; a topic gets NewTopicQueueCount per broker group.
	AutoCreateTopics, AutoCreateGroups bool
	NewTopicQueueCount                 int32
	// Network makes the connections of this process.
	Network *network.Network
	// Gate names the client for whom a topic or a consumer group is created. It may be nil.
	Gate *access.Gate

	Log    *slog.Logger
	Tracer trace.TracerProvider
	Meter  metric.Meter
}

// Broker is a broker group: a master, its slaves, and their config sync nodes.
type Broker struct {
	Name string
	// TxAndRecallClient ends transactions and recalls messages.
	TxAndRecallClient *client.Producer
	// OneWayEndings ends the transactions whose senders wait for no answer.
	OneWayEndings *client.Producer
	// Appender stores messages, and Consumer reads, leases and settles them.
	Appender *produce.Appender
	Consumer consume.Client
	// Coordinator knows the members and the positions of consumer groups.
	Coordinator *coordinator.Client
	// Reads counts the memory that the reads of both protocols have reserved here.
	Reads overload.Source

	cluster           *Cluster
	storage           *client.Client
	configSync        *config.Client
	topicCache        cache[config.Topic]
	topicsVersion     atomic.Pointer[config.Version] // It is the topic table's version in the master's last answer.
	topicsHistory     versionHistory
	groupCache        cache[config.Group]
	consumeStartTimes sync.Map // It has a cachedStartTime for each groupTopic that has started here.
	startAlignments   syncx.SharedWork[groupTopic]

	Addresses            Addresses
	roster               *roster.Roster // It knows which listed nodes really belong to the broker group.
	health               health
	responsiveness       responsiveness
	refusals             refusals
	sendFailedAt         atomic.Pointer[time.Time] // It is when a send last failed.
	receiveFailedAt      atomic.Pointer[time.Time] // It is when a receive last met an outage.
	liteLookupTimedOutAt sync.Map                  // It has, by address, when a lookup of a lite topic last timed out.
}

// Up reports whether the group had a writable master when it was last polled.
func (b *Broker) Up() bool { return b.health.up.Load() }

// Down reports whether a poll has found that the group has no writable master. Before the first poll, both Down and Up
// are false.
func (b *Broker) Down() bool { return b.health.down.Load() }

// InLongOutage reports whether the group has been Down for longer than an election takes.
func (b *Broker) InLongOutage() bool {
	at := b.health.lastUpAt.Load()
	return b.Down() && at != nil && time.Since(*at) > ElectionTime
}

// DownForAllProxies reports whether the broker group is in a long outage, and no other proxy is known to reach its
// master.
func (b *Broker) DownForAllProxies() bool {
	return b.InLongOutage() && !b.health.reachedByOtherProxies.Load()
}

// LongOutageEndedAt returns when the broker group's last long outage ended. It returns the present time during such an
// outage, and the zero time if there was none.
func (b *Broker) LongOutageEndedAt() time.Time {
	if b.InLongOutage() {
		return time.Now()
	}
	return *cmp.Or(b.health.longOutageEndedAt.Load(), &time.Time{})
}

// AnswersReceives reports whether the group answers or has an acting master.
func (b *Broker) AnswersReceives() bool {
	return b.Up() && !b.cluster.SilentWhileOthersAnswer(b) || b.health.hasActingMaster.Load()
}

// CanServeReceives reports whether the group answers receives, and no receive has lately met an outage.
func (b *Broker) CanServeReceives() bool {
	at := b.receiveFailedAt.Load()
	return b.AnswersReceives() && (at == nil || time.Since(*at) >= avoidAfterFailure)
}

// RecordReceiveFailure records that a receive has met an outage, so that receives avoid the broker group for a while.
func (b *Broker) RecordReceiveFailure() { b.receiveFailedAt.Store(new(time.Now())) }

// Cluster is all broker groups. Its methods may be called concurrently.
type Cluster struct {
	opts                Options
	brokers             []*Broker
	ProxyDialer         *grpcx.Dialer // It connects to other proxies, and makes the lanes to storages.
	configSyncConns     *grpcx.Conns  // These lead to the config sync nodes.
	everReachedMaster   atomic.Bool
	roundRobinCounters  [256]atomic.Uint32 // These counters choose a topic's next queue, by the hash of its name.
	masterClock         atomic.Pointer[clockReading]
	liteHomes           homeCache
	liteParents         liteParents
	oldMessageMarks     syncx.SharedWork[groupTopic]
	reroutedSends       metric.Int64Counter
	divertedOneWaySends metric.Int64Counter

	runInBackground func(func(context.Context))
	stopLookups     func()
}

// New makes the clients of all broker groups; they connect when they are first used.
func New(ctx context.Context, o Options) (*Cluster, error) {
	dialer, err := grpcx.NewDialer(grpcx.ClientOptions{TLS: o.TLS, Credentials: o.Credentials, Network: o.Network})
	if err != nil {
		return nil, err
	}
	conns, err := newConfigSyncConns(o)
	if err != nil {
		return nil, err
	}
	var lookups sync.WaitGroup
	background, cancel := context.WithCancel(tracing.Untraced(context.WithoutCancel(ctx)))
	c := &Cluster{
		opts:            o,
		ProxyDialer:     dialer,
		configSyncConns: conns,
		runInBackground: func(f func(context.Context)) { lookups.Go(func() { grpcx.GrowStack(); f(background) }) },
		stopLookups:     func() { cancel(); lookups.Wait() },
	}
	for _, a := range o.Brokers {
		b, err := c.dialBroker(ctx, a)
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		c.brokers = append(c.brokers, b)
	}
	set := instrument.New(o.Meter)
	c.reroutedSends = set.Counter("proxy.sends.rerouted", "{call}",
		"Sends that a broker group failed and another one got")
	c.divertedOneWaySends = set.Counter("proxy.sends.diverted", "{call}",
		"Sends that may be one-way and were stored in another broker group than their client chose")
	c.registerHealthGauges(set)
	set.LogErr(o.Log)
	return c, nil
}

func (c *Cluster) dialBroker(ctx context.Context, a Addresses) (*Broker, error) {
	var logged atomic.Int64 // It is the Unix time of the last warning.
	expected := roster.Options{Name: a.Name, NameIsDefault: a.HasDefaultName}
	for _, other := range c.opts.Brokers {
		if other.Name != a.Name {
			expected.OtherNames = append(expected.OtherNames, other.Name)
		}
	}
	r := roster.New(expected)
	lanes := &lane.Dialer{
		Dial: c.ProxyDialer.DialOther, MaxMessage: cmp.Or(c.opts.MaxMessageBytes, grpcx.DefaultMaxMessage), Log: c.opts.Log,
	}
	o := coordinator.Options{
		Storage: client.Options{
			Addresses: a.Storages, TLS: c.opts.TLS, MaxMessage: c.opts.MaxMessageBytes, TracerProvider: c.opts.Tracer,
			Roster: r, Credentials: c.opts.Credentials, Network: c.opts.Network,
			InProcess: inprocess.TransactionStorageFinder(c.opts.Network), WrapConnection: lanes.Wrap,
		},
		Config: config.Options{
			Addresses: a.ConfigSyncs, TLS: c.opts.TLS, TryTimeout: time.Second, TracerProvider: c.opts.Tracer,
			Roster: r, Credentials: c.opts.Credentials, Network: c.opts.Network, Conns: c.configSyncConns,
			InProcess: inprocess.ConfigSyncFinder(c.opts.Network),
		},
		InProcess: inprocess.CoordinatorFinder(c.opts.Network), InProcessStorage: inprocess.StorageFinder(c.opts.Network),
		OnError: func(err error) {
			if now := time.Now().Unix(); logged.Swap(now) != now {
				c.opts.Log.Warn("messages will be handed out again", slog.String("broker", a.Name),
					slog.Any("error", err))
			}
		},
	}
	storage, err := client.Dial(ctx, o.Storage)
	if err != nil {
		return nil, err
	}
	tables, err := config.Dial(o.Config)
	if err != nil {
		return nil, errors.Join(err, storage.Close())
	}
	groups, err := coordinator.Dial(o)
	if err != nil {
		return nil, errors.Join(err, storage.Close(), tables.Close())
	}
	b := &Broker{
		Name: a.Name, Coordinator: groups, storage: storage, configSync: tables, Addresses: a, roster: r,
		cluster: c, TxAndRecallClient: storage.Producer(client.ProducerOptions{}),
		OneWayEndings: storage.Producer(client.ProducerOptions{LingerEndings: true}),
		Appender:      produce.NewAppender(c.opts.Network, storage), Consumer: consume.NewClient(c.opts.Network, groups),
	}
	b.health.storageBeats, b.health.configSyncBeats = newHeartbeats(a.Storages), newHeartbeats(a.ConfigSyncs)
	b.topicCache.fetch, b.topicCache.runInBackground = observed(&b.responsiveness, b.fetchTopic), c.runInBackground
	b.topicCache.versions = &b.topicsHistory
	b.groupCache.fetch, b.groupCache.runInBackground = observed(&b.responsiveness, tables.Groups().Get), c.runInBackground
	return b, nil
}

// Close ends the lookups and closes all connections.
func (c *Cluster) Close() error {
	c.stopLookups()
	errs := DoAll(c.brokers, func(b *Broker) error { // Each may wait for its coordinator.
		b.Appender.Close()
		return errors.Join(b.Coordinator.Close(), b.storage.Close(), b.configSync.Close())
	})
	return errors.Join(append(errs, c.configSyncConns.Close())...)
}

// Brokers returns all broker groups. The caller must not change the list.
func (c *Cluster) Brokers() []*Broker { return c.brokers }

// Broker returns the broker group of that name, or nil.
func (c *Cluster) Broker(name string) *Broker {
	for _, b := range c.brokers {
		if b.Name == name {
			return b
		}
	}
	return nil
}

var errNotReady = errdefs.New(errdefs.Unavailable, "NOT_READY", "no writable master was reached yet").
	WithRemedy("check `storages` of the proxy and `tandemctl status`")

// CheckReady fails until a master was reached, or an acting master. The loss of a master does not count: it would take
// all proxies out of their balancer at once, and clients would lose their connections for a failover.
func (c *Cluster) CheckReady(context.Context) error {
	if !c.everReachedMaster.Load() {
		return errNotReady
	}
	return nil
}
