package route

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/process/loglevel"
)

// The queue of a key follows from all queues of its topic, so an outage must not shorten the route of an ordered topic.
// Each broker group keeps with such a topic notes on what the others have of it. Proxies write them, as only proxies
// know all groups, and read them while a group does not answer.

// takeNotes completes t from the notes on its doubtful broker groups. unknown says for each why it has never answered.
func (t *Topic) takeNotes(unknown []error) {
	var stale []*Broker
	for i, b := range t.doubtful {
		switch away := slices.Contains(t.stale, b); {
		case t.takeNoted(b, unknown[i] != nil || away):
		case away:
			stale = append(stale, b)
		case unknown[i] != nil:
			t.incomplete = errdefs.As(unknown[i]).With("broker", b.Name)
		}
	}
	t.stale = stale
}

// takeNoted gives t the share that another broker group has noted for b, and reports whether there is a note. A note
// may be newer than what b last said to this proxy, unless its own group is doubtful too; then it counts only if b is
// unknown. The notes of a slave that has been away never count.
func (t *Topic) takeNoted(b *Broker, unknown bool) bool {
	var from *config.Topic
	var note *config.Elsewhere
	for _, s := range t.Shares {
		i := slices.IndexFunc(s.Config.GetElsewhere(), func(n *config.Elsewhere) bool { return n.GetBroker() == b.Name })
		if i >= 0 && !slices.Contains(t.stale, s.Broker) &&
			(!slices.Contains(t.doubtful, s.Broker) || unknown && note == nil) {
			from, note = s.Config, s.Config.GetElsewhere()[i]
		}
	}
	if note.GetReadQueues()+note.GetWriteQueues() == 0 {
		return note != nil
	}
	at, there := slices.BinarySearchFunc(t.Shares, b.Name, func(s Share, name string) int {
		return strings.Compare(s.Name, name)
	})
	if !there {
		t.Shares = slices.Insert(t.Shares, at, Share{Config: &config.Topic{Name: t.Name, Attributes: from.GetAttributes()}})
	}
	e := proto.CloneOf(t.Shares[at].Config)
	e.ReadQueues, e.WriteQueues, e.Perm = note.GetReadQueues(), note.GetWriteQueues(), new(note.GetPerm())
	e.Order = e.GetOrder() || note.GetOrdered() && !config.Ordered(e)
	t.Shares[at] = shareOf(b, e, closure{})
	return true
}

// ForRoute returns a topic that Current has returned as a client may get it. An ordered one is complete, or an error:
// clients then keep the route that they have. Its notes are saved first, so any proxy can repeat that route. If a
// share may be out of date, only consumers get the route.
func (c *Cluster) ForRoute(ctx context.Context, t Topic) (Topic, error) {
	if !t.Ordered() {
		return t, nil
	}
	if t.incomplete != nil || len(t.stale) > 0 {
		var err error
		if t, err = c.find(ctx, t.Name, certain); err != nil {
			return t, err
		}
	}
	if t.incomplete != nil {
		return Topic{}, errdefs.As(t.incomplete).
			WithMsg("the ordered topic %s has no route while it is not known which queues a broker group has", t.Name)
	}
	if t.unwritable = len(t.stale) > 0; t.unwritable || len(c.brokers) == 1 {
		return t, nil
	}
	entries := map[string]*config.Topic{}
	for _, b := range c.brokers {
		if s, _ := t.At(b); !slices.Contains(t.doubtful, b) {
			entries[b.Name] = asRouted(s.Config, s.Writable == 0)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, ShortTimeout)
	defer cancel()
	_ = c.note(ctx, entries) // keepNotes tries again, and reports it
	return t, nil
}

// asRouted returns an entry, which may be nil, with the permission that routes show.
func asRouted(e *config.Topic, wiped bool) *config.Topic {
	if wiped && e.GetPerm()&permWrite != 0 {
		e = proto.CloneOf(e)
		e.Perm = new(e.GetPerm() &^ permWrite)
	}
	return e
}

// note brings the notes of a topic up to date. entries has it by broker group, nil where one lacks it.
func (c *Cluster) note(ctx context.Context, entries map[string]*config.Topic) error {
	return cmp.Or(DoAll(c.brokers, func(b *Broker) error {
		if entries[b.Name] == nil || len(entries) == 1 {
			return nil
		}
		if err := b.tables.Topics().NoteElsewhere(ctx, b.Name, entries); errdefs.ClassOf(err) != errdefs.NotFound {
			return err
		}
		return nil
	})...)
}

// keepNotes follows the tables until ctx ends, for the topics that no client asks for before an outage.
func (c *Cluster) keepNotes(ctx context.Context) {
	// Large tables that change all the time are read during a tenth of it at most.
	const idleShare = 10
	var noted []*config.Version
	var failure loglevel.Failure
	for pause := PollInterval / 16; backoff.Sleep(ctx, pause); {
		versions := c.versions(ctx)
		began := time.Now()
		if !slices.EqualFunc(noted, versions, func(a, b *config.Version) bool { return proto.Equal(a, b) }) {
			err := c.noteAll(ctx, versions)
			if err == nil { // a node of release 3 cannot keep notes, and is asked until it is upgraded
				noted = versions
				failure.Worked()
			} else if ctx.Err() == nil {
				c.o.Log.Log(ctx, failure.Failed(""), "ordered topics may have no route while a broker group is down: "+
					"their queues were not noted in the other groups", slog.Any("error", err))
			}
		}
		pause = max(min(2*pause, PollInterval), min(idleShare*time.Since(began), time.Minute))
	}
}

// versions returns the version of each broker group's topics; nil where no config sync node leads.
func (c *Cluster) versions(ctx context.Context) []*config.Version {
	all, _ := AskAll(c.brokers, func(b *Broker) (*config.Version, error) { // pollLeader reports an outage
		if !b.found.leads.Load() {
			return nil, nil
		}
		return b.tables.Topics().Version(ctx)
	})
	return all
}

// noteAll is note for all topics, among the broker groups that have a version. It also finds the parent topics.
func (c *Cluster) noteAll(ctx context.Context, versions []*config.Version) (failed error) {
	tables, names := map[string]map[string]*config.Topic{}, map[string]bool{}
	for i, b := range c.brokers {
		if versions[i] == nil {
			continue
		}
		tables[b.Name] = map[string]*config.Topic{}
		err := b.tables.Topics().List(ctx, "", func(e *config.Topic) error {
			tables[b.Name][e.GetName()] = e
			if typeOf(e) == rocketmq.TypeLite {
				c.parents.add(e.GetName())
			}
			if config.Ordered(e) || len(e.GetElsewhere()) > 0 {
				names[e.GetName()] = true
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	for name := range names {
		entries := map[string]*config.Topic{}
		for broker, table := range tables {
			entries[broker] = asRouted(table[name], config.Wipes(table[rocketmq.TopicWiped]))
		}
		err := c.note(ctx, entries)
		if err != nil && errdefs.ClassOf(err) != errdefs.Unimplemented { // the other topics would wait for that node as well
			return err
		}
		failed = cmp.Or(failed, err)
	}
	return failed
}
