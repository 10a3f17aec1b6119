package route

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/process/loglevel"
)

const (
	// PollInterval is how often the proxy looks for the master of a broker group.
	PollInterval = time.Second
	// PollTimeout is how long a poll waits for a silent node.
	PollTimeout = 4 * time.Second
	// ElectionTime is more than a broker group needs to replace a lost master, counted from the last poll that found
	// it.
	ElectionTime = 7 * time.Second
)

// health is what the polls have found of a broker group.
type health struct {
	up              atomic.Bool // A storage accepts writes.
	hasConfigLeader atomic.Bool // A config sync node accepts writes.
	hasActingMaster atomic.Bool // No config sync node leads, and a slave serves consumers.
	// These are the opposites of up and hasConfigLeader, but false until the first poll has ended.
	down, leaderless              atomic.Bool
	lastUpAt                      atomic.Pointer[time.Time] // It is when a poll last found a master, or the polls began.
	longOutageEndedAt             atomic.Pointer[time.Time] // It is when the last long outage ended.
	reachedByOtherProxies         atomic.Bool               // Another proxy reaches the master that this one lacks.
	masterSighting                atomic.Pointer[masterSighting]
	reachability                  reachability
	storageBeats, configSyncBeats *heartbeats
	// lastMaster is nil until a master has answered.
	lastMaster atomic.Pointer[MasterInfo]
	// storagesLackingTopicTable counts the storages that check puts without the topic table.
	storagesLackingTopicTable atomic.Int64
}

// masterSighting is the last time at which a storage has said that a master serves. It goes on saying so for timeout
// after the master's loss.
type masterSighting struct {
	at              time.Time
	failoverTimeout time.Duration
}

// Run polls the broker groups until ctx ends.
func (c *Cluster) Run(ctx context.Context) error {
	ctx = tracing.Untraced(ctx)
	var all sync.WaitGroup
	for _, b := range c.brokers {
		log := c.opts.Log.With(slog.String("broker", b.Name))
		all.Go(func() { c.pollMaster(ctx, b, log) })
		all.Go(func() { c.pollConfigLeader(ctx, b, log) })
		all.Go(func() { b.logForeignNodes(ctx, log) })
		if len(c.brokers) > 1 {
			all.Go(func() { c.keepInventoriesFresh(ctx, b, log) })
		}
		for _, addr := range b.Addresses.Storages {
			all.Go(func() { b.watchStorage(ctx, addr, log) })
		}
	}
	if len(c.brokers) > 1 {
		all.Go(func() { c.keepQueueCountsCopied(ctx) })
	}
	all.Go(func() { c.keepForgettingDeletedNames(ctx) })
	all.Wait()
	return nil
}

// pollForLeader looks for a master until ctx ends, sooner while that fails. It calls find unless the nodes' heartbeats
// confirm the last master. It passes every result to onResult, and calls onChange with each failure and each new
// address.
func (b *Broker) pollForLeader(
	ctx context.Context, nodes *heartbeats, find func(context.Context) (string, error),
	onResult func(context.Context, string, error), onChange func(string, error),
) {
	pause := backoff.Backoff{Min: 20 * time.Millisecond, Max: PollInterval}
	for last, confirmed := "?", false; b.roster.Survey(ctx) == nil; {
		probe, cancel := context.WithTimeout(ctx, PollTimeout)
		addr, err := last, error(nil)
		if !confirmed {
			addr, err = find(probe)
		}
		onResult(probe, addr, err)
		cancel()
		if ctx.Err() != nil {
			return
		}
		if addr != last || err != nil {
			onChange(addr, err)
		}
		last = addr
		if err != nil {
			pause.Wait(ctx)
			continue
		}
		pause.Reset()
		confirmed = nodes.confirmMaster(ctx, addr) && b.countForeignNodes() == 0
	}
}

func (c *Cluster) pollMaster(ctx context.Context, b *Broker, log *slog.Logger) {
	b.health.lastUpAt.Store(new(time.Now()))
	isNew := true // Other proxies may have seen a long outage before this one started.
	each := func(ctx context.Context, master string, err error) {
		if err == nil {
			if b.InLongOutage() || isNew && b.Down() {
				b.health.longOutageEndedAt.Store(new(time.Now()))
			}
			b.health.lastUpAt.Store(new(time.Now()))
			isNew = false
			b.refreshMasterInfo(ctx, master)
		}
	}
	var last string
	find := func(ctx context.Context) (_ string, err error) {
		// Consumers follow the later epoch. Sends and dead letters that went to the old master would be truncated.
		if successor := b.health.storageBeats.successorOf(last); successor != "" {
			b.storage.Carrier().SetMaster(successor)
		}
		last, err = b.storage.FindMaster(ctx)
		return last, err
	}
	var failure loglevel.FailureTracker
	b.pollForLeader(ctx, b.health.storageBeats, find, each, func(master string, err error) {
		b.health.down.Store(err != nil)
		b.health.up.Store(err == nil)
		if err != nil {
			log.Log(ctx, failure.Failed(""), "the broker group has no writable master", slog.Any("error", err))
			return
		}
		b.Appender.SetMaster(master)
		c.everReachedMaster.Store(true)
		failure.Worked()
		log.Info("master found", slog.String("address", master))
	})
}

func (c *Cluster) pollConfigLeader(ctx context.Context, b *Broker, log *slog.Logger) {
	each := func(ctx context.Context, _ string, err error) {
		if err == nil {
			b.responsiveness.endSilence()
			_ = b.Coordinator.OfferReports(ctx) // The next poll tries again.
		}
		hasActingMaster := err != nil && b.Coordinator.HasStandIn(ctx)
		b.health.hasActingMaster.Store(hasActingMaster)
		if hasActingMaster {
			c.everReachedMaster.Store(true)
		}
	}
	find := func(ctx context.Context) (string, error) {
		if len(c.brokers) > 1 {
			b.probeTables()
		}
		return b.configSync.FindMaster(ctx)
	}
	var failure loglevel.FailureTracker
	b.pollForLeader(ctx, b.health.configSyncBeats, find, each, func(leader string, err error) {
		b.health.leaderless.Store(err != nil)
		b.health.hasConfigLeader.Store(err == nil)
		if err != nil {
			log.Log(ctx, failure.Failed(""),
				"no config sync node leads: consumers of this broker group wait, or go on at a slave", slog.Any("error", err))
			return
		}
		if failure.Worked() {
			log.Info("a config sync node leads", slog.String("address", leader))
		}
	})
}

// followStatus calls take with a storage's status, or with why there is none, about once a second until ctx ends. The
// storage pushes its status. When one is overdue it is asked, so a late status alone never counts as a failure.
func followStatus(ctx context.Context, admin *client.Admin, take func(*client.NodeStatus, error)) {
	for ctx.Err() == nil {
		probe, cancel := context.WithTimeout(ctx, PollTimeout)
		st, err := admin.Status(probe)
		cancel()
		take(st, err)
		watch, end := context.WithCancel(ctx)
		overdue := time.AfterFunc(PollInterval, end)
		if err == nil {
			// The next call of Status shows why the stream has ended.
			_ = admin.WatchStatus(watch, HeartbeatInterval, func(st *client.NodeStatus) error {
				overdue.Reset(PollInterval)
				take(st, nil)
				return nil
			})
		}
		<-watch.Done()
		overdue.Stop()
	}
}

// watchStorage finds out whether a storage is silent, whether it knows of a master that serves, and whether it has the
// topic table. For the table, a silent storage's last answer counts.
func (b *Broker) watchStorage(ctx context.Context, addr string, log *slog.Logger) {
	admin, err := b.storage.Admin(addr)
	if err != nil {
		return
	}
	// A storage that has just started gets its table in a moment.
	const startTime = 10 * time.Second
	lacked := false
	followStatus(ctx, admin, func(st *client.NodeStatus, err error) {
		b.health.reachability.observe(addr, st, err, time.Now())
		if err != nil {
			return
		}
		isMaster := st.GetRole() == storagev1.Role_ROLE_SYNC_MASTER || st.GetRole() == storagev1.Role_ROLE_ASYNC_MASTER
		beat := heartbeat{isLeader: isMaster && st.GetOpen(), logID: st.GetLogId(), startedAt: st.GetStartedAt().AsTime()}
		if epochs := st.GetEpochs(); len(epochs) > 0 && !st.GetSite().GetDrill() && b.IsGroupMember(addr) {
			beat.epoch = epochs[len(epochs)-1].GetEpoch()
		}
		b.health.storageBeats.record(addr, beat)
		b.refusals.observe(st)
		if f := st.GetFailover(); f.GetMasterServes() && b.IsGroupMember(addr) {
			b.health.masterSighting.Store(&masterSighting{time.Now(), f.GetTimeout().AsDuration()})
		}
		table := st.GetTopicTable()
		lacks := b.IsGroupMember(addr) &&
			(table == nil || !table.GetKnown() && time.Since(st.GetStartedAt().AsTime()) > startTime)
		switch {
		case lacks && !lacked:
			b.health.storagesLackingTopicTable.Add(1)
			log.Warn("a storage lacks the topic table: sends can fail, and messages can land where no group reads",
				slog.String("address", addr),
				slog.String("remedy", "set its configsync.address, and start the config sync node there"))
		case lacked && !lacks:
			b.health.storagesLackingTopicTable.Add(-1)
		}
		lacked = lacks
	})
}

// logForeignNodes logs each listed node that is not used, as it belongs to another broker group or may.
func (b *Broker) logForeignNodes(ctx context.Context, log *slog.Logger) {
	for seen := map[string]string{}; b.roster.Survey(ctx) == nil && ctx.Err() == nil; backoff.Sleep(ctx, PollInterval) {
		for _, addr := range slices.Concat(b.Addresses.Storages, b.Addresses.ConfigSyncs) {
			err := b.roster.Refusal(addr)
			if reason := errdefs.ReasonOf(err); reason != seen[addr] {
				seen[addr] = reason
				if err != nil {
					log.Warn("a listed node is not used", slog.String("address", addr), slog.Any("error", err))
				}
			}
		}
	}
}

func (b *Broker) countForeignNodes() (n int64) {
	for _, addr := range slices.Concat(b.Addresses.Storages, b.Addresses.ConfigSyncs) {
		n += instrument.OneIf(!b.IsGroupMember(addr))
	}
	return n
}

func (c *Cluster) registerHealthGauges(set *instrument.Set) {
	gauge := func(name, unit, about string, of func(*Broker) int64) {
		set.Gauges(name, unit, about, func(see instrument.Observe) {
			for _, b := range c.brokers {
				see(of(b), attribute.String("broker", b.Name))
			}
		})
	}
	gauge("proxy.broker.up", "{master}", "1 if the group has a writable master",
		func(b *Broker) int64 { return instrument.OneIf(b.Up()) })
	gauge("proxy.configsync.up", "{leader}", "1 if a config sync node of the group leads",
		func(b *Broker) int64 { return instrument.OneIf(b.health.hasConfigLeader.Load()) })
	gauge("proxy.storages.without_topic_table", "{node}", "Storages of the group that lack the topic table",
		func(b *Broker) int64 { return b.health.storagesLackingTopicTable.Load() })
	gauge("proxy.nodes.refused", "{node}", "Listed nodes that are not used, as they belong to another group",
		(*Broker).countForeignNodes)
}
