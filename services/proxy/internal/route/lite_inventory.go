package route

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/lite/litehome"
)

// A broker group that is down cannot say which lite topics it has. So the proxy takes an inventory of each broker group
// after each change of a parent topic's queue counts (its layout). A lite topic that is younger than the inventory
// lives where its hash led then. For a proxy that starts during the outage, the other broker groups save whether that
// holds for all lite topics.

const (
	// inventoryInterval is how often an inventory is repeated, so that it loses the lite topics that have expired.
	inventoryInterval = 10 * time.Minute
	// lateSendTime is how long after a change a send can be under way that was placed by the earlier layout.
	lateSendTime     = 15 * time.Second
	inventoryTimeout = time.Minute
)

// queueLayoutOf encodes the queue counts by broker group, which decide where the hash of a lite topic leads.
func queueLayoutOf(t Topic) string {
	var text []byte
	for _, s := range t.QueueDatas {
		text = strconv.AppendInt(append(append(text, s.Name...), ':'), int64(s.sendQueueCount), 10)
		text = append(text, ' ')
	}
	return string(text)
}

// liteParents is what the proxy remembers of parent topics. Its methods may be called concurrently.
type liteParents struct {
	mu     sync.Mutex
	byName map[string]*liteParent
}

type liteParent struct {
	queueLayout string
	layoutSince time.Time // It is when this proxy first saw the layout.
	inventories map[*Broker]liteInventory
}

type liteInventory struct {
	litehome.Inventory
	began               time.Time
	parentRouteSnapshot Topic // It has the queue counts at the time of the inventory.
	// displacedFlagSaved says that the other broker groups have once saved HasNamesHashedElsewhere. Another proxy
	// may change it.
	displacedFlagSaved bool
}

// needsRefresh reports whether an inventory has to be taken again, given the age of its parent's layout.
func (c liteInventory) needsRefresh(layoutAge time.Duration, now time.Time) bool {
	age := now.Sub(c.began)
	return age > min(layoutAge, inventoryInterval) || layoutAge >= lateSendTime && age > layoutAge-lateSendTime
}

// mayOmitLiteTopic reports whether a lite topic can have begun in b after the inventory, although its hash leads to
// another broker group now. That is possible if the layout has changed since b last answered.
func (c liteInventory) mayOmitLiteTopic(b *Broker, t Topic, name string) bool {
	return c.parentRouteSnapshot.liteHomeByHash(name).Broker == b && t.liteHomeByHash(name).Broker != b
}

// getOrCreateLocked returns a parent, and adds it if it is new. The caller holds the lock.
func (p *liteParents) getOrCreateLocked(name string) *liteParent {
	if p.byName == nil {
		p.byName = map[string]*liteParent{}
	}
	if p.byName[name] == nil {
		p.byName[name] = &liteParent{inventories: map[*Broker]liteInventory{}}
	}
	return p.byName[name]
}

func (p *liteParents) add(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.getOrCreateLocked(name)
}

func (p *liteParents) remove(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.byName, name)
}

func (p *liteParents) names() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Keys(p.byName))
}

// observeLayoutAge records the layout of a parent topic, and returns for how long it has been the same.
func (p *liteParents) observeLayoutAge(t Topic, now time.Time) time.Duration {
	layout := queueLayoutOf(t)
	p.mu.Lock()
	defer p.mu.Unlock()
	parent := p.getOrCreateLocked(t.Name)
	if parent.queueLayout != layout {
		parent.queueLayout, parent.layoutSince = layout, now
	}
	return now.Sub(parent.layoutSince)
}

func (p *liteParents) inventory(name string, b *Broker) (_ liteInventory, taken bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c, taken := p.getOrCreateLocked(name).inventories[b]
	return c, taken
}

func (p *liteParents) setInventory(name string, b *Broker, c liteInventory) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.getOrCreateLocked(name).inventories[b] = c
}

// keepInventoriesFresh renews the inventories of the lite topics in a broker group until ctx ends.
func (c *Cluster) keepInventoriesFresh(ctx context.Context, b *Broker, log *slog.Logger) {
	for pause := PollInterval / 8; backoff.Sleep(ctx, pause); pause = min(2*pause, PollInterval) {
		for _, name := range c.liteParents.names() {
			if err := c.refreshInventory(ctx, b, name); err != nil { // The polls report an outage.
				log.Debug("lite topics were not listed", slog.String("topic", name), slog.Any("error", err))
			}
		}
	}
}

func (c *Cluster) refreshInventory(ctx context.Context, b *Broker, name string) error {
	t, err := c.Topic(ctx, name)
	if errors.Is(err, ErrNoTopic) || err == nil && !c.NeedsLiteLookup(t) {
		c.liteParents.remove(name)
		return nil
	}
	if _, there := t.QueuesAt(b); !there || countSendQueues(t.QueueDatas) == 0 {
		return err
	}
	now := time.Now()
	layoutAge := c.liteParents.observeLayoutAge(t, now)
	last, taken := c.liteParents.inventory(name, b)
	switch {
	case !b.Up() && !taken:
		return nil
	case !b.Up():
		// Hashes may move.
		if !last.HasNamesHashedElsewhere && queueLayoutOf(last.parentRouteSnapshot) != queueLayoutOf(t) {
			last.HasNamesHashedElsewhere, last.displacedFlagSaved = true, false
		}
	case last.needsRefresh(layoutAge, now):
		last = liteInventory{began: now, parentRouteSnapshot: t}
		if last.Inventory, err = b.fetchLiteInventory(ctx, t); err != nil {
			return err
		}
		c.liteParents.setInventory(name, b, last)
	}
	if !last.displacedFlagSaved {
		last.displacedFlagSaved, err = b.saveDisplacedFlag(ctx, t, last.HasNamesHashedElsewhere)
		c.liteParents.setInventory(name, b, last)
	}
	return err
}

func (b *Broker) fetchLiteInventory(ctx context.Context, t Topic) (litehome.Inventory, error) {
	ctx, cancel := context.WithTimeout(ctx, inventoryTimeout)
	defer cancel()
	master, err := b.storage.FindMaster(ctx)
	if err != nil {
		return litehome.Inventory{}, err
	}
	return litehome.FetchInventory(ctx, b.storage, master, t.Name, func(queue string) bool {
		_, name, _ := rocketmq.SplitLiteQueue(queue)
		return t.liteHomeByHash(name).Broker != b
	})
}

// saveDisplacedFlag saves in the other broker groups whether b has lite topics whose hash leads elsewhere. It reports
// whether they all had that value already.
func (b *Broker) saveDisplacedFlag(ctx context.Context, t Topic, displaced bool) (agreed bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	agreed = true
	for _, s := range t.QueueDatas {
		if s.Broker == b || config.NotesDisplaced(s.Config, b.Name) == displaced {
			continue
		}
		if s.LacksConfigLeader() {
			agreed = false
			continue
		}
		agreed, err = false, errors.Join(err, s.configSync.Topics().NoteDisplaced(ctx, t.Name, b.Name, displaced))
	}
	return agreed, err
}

// hasDisplacedLiteTopics reports whether a broker group is known to have lite topics that hash to another one.
func (t Topic) hasDisplacedLiteTopics(b *Broker) bool {
	return slices.ContainsFunc(t.QueueDatas, func(s QueueData) bool { return config.NotesDisplaced(s.Config, b.Name) })
}
