package console

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

const (
	// keptSamples is the length of a plot: 15 minutes at the usual pace.
	keptSamples = 180
	// maxPlotted bounds the topics, and the groups, that have plots: about 3 KiB each. Idle ones need none.
	maxPlotted = 20_000
	// maxIdleGroups bounds the idle consumer groups whose lag is read in each broker group.
	maxIdleGroups = 2000
	// deniedPause is the time before a denied question is repeated: each denial is a line of the audit log.
	deniedPause = time.Minute
)

// subject is a topic or a consumer group, summed over the broker groups.
type subject struct {
	Name     string
	Kind     string // the type of a topic's messages, or what is special about a group
	Brokers  []string
	Queues   int64
	Messages int64   // that a topic holds
	Rate     float64 // a second: stored in a topic, finished by a group
	Lag      int64   // of a group, or of all groups of a topic
	Dead     int64   // dead letters of a group that were not resent
	Resent   int64
	Archived int64 // dead letters that only the archive has

	use         usage // of a group
	rates, lags series
}

// usage orders consumer groups: the higher one is listed first.
type usage int

const (
	notRead usage = iota // It has no offsets, or is among those that have been idle longest.
	idle
	usedInLastDay
	usedInLastMinutes
	withMembers
)

func usageOf(l *config.Lag) usage {
	switch a := l.GetActivity(); {
	case a.GetHasMembers():
		return withMembers
	case a == nil || a.GetNeverUsed() || a.GetIdle().AsDuration() > 24*time.Hour:
		return idle
	case a.GetIdle().AsDuration() > 10*time.Minute:
		return usedInLastDay
	}
	return usedInLastMinutes
}

// reading is the last answer of each broker group to one question.
type reading[T any] struct {
	rows  map[string][]T
	at    map[string]time.Time
	asked time.Time
	err   error
}

// ask returns the reading that follows r. The question lists everything for "".
func (r reading[T]) ask(
	ctx context.Context, brokers []string, question func(context.Context, string) ([]admin.In[T], error),
) reading[T] {
	now := time.Now()
	if r.forbidden() && now.Sub(r.asked) < deniedPause {
		return r
	}
	got, err := question(ctx, "")
	return r.next(got, err, brokers, now)
}

// forbidden reports whether the account lacks the right to the question in all broker groups.
func (r reading[T]) forbidden() bool {
	other := func(f failure) bool { return errdefs.ClassOf(f.err) != errdefs.PermissionDenied }
	return failed(r.err) && !slices.ContainsFunc(failures("", r.err), other)
}

// next takes new answers. A broker group that has failed keeps its rows, so that lists stay as they are in a failover,
// unless it has refused them to this account.
func (r reading[T]) next(got []admin.In[T], err error, brokers []string, now time.Time) reading[T] {
	n := reading[T]{rows: map[string][]T{}, at: map[string]time.Time{}, asked: now, err: err}
	for _, b := range brokers {
		n.at[b] = now
	}
	for _, row := range got {
		n.rows[row.Broker] = append(n.rows[row.Broker], row.Value)
	}
	if partial, ok := errors.AsType[*admin.PartialError](err); ok {
		for _, f := range partial.Failed {
			n.at[f.Broker] = (time.Time{})
			if !denied(f.Err) {
				n.rows[f.Broker], n.at[f.Broker] = r.rows[f.Broker], r.at[f.Broker]
			}
		}
	}
	return n
}

// seconds is the time between an earlier answer of a broker group and this one; 0 if one of them is missing.
func (r reading[T]) seconds(earlier reading[T], broker string) float64 {
	if earlier.at[broker].IsZero() {
		return 0
	}
	return r.at[broker].Sub(earlier.at[broker]).Seconds()
}

// tables are the topics and groups as of one sample, with the plots up to it. They are not changed once they are made.
type tables struct {
	sampled        bool
	times          []time.Time // of the plots, which begin with the second sample: the first has no rates
	topics, groups []*subject  // by name
	in, out        subject     // the sums of the applications' topics, and of all groups
	failures       []notice
	// groupsWithoutMembers counts the consumer groups without members whose lag was read.
	groupsWithoutMembers int

	topicRows reading[*config.Topic]
	groupRows reading[*config.Group]
	queueRows reading[*client.Queue]
	lagRows   reading[*config.Lag]
	deadRows  reading[admin.DeadLetterCount]
}

// sample asks the cluster, and returns the tables that follow t.
func (t *tables) sample(ctx context.Context, c *admin.Cluster) *tables {
	var brokers []string
	for _, b := range c.Brokers() {
		brokers = append(brokers, b.Name)
	}
	n, now := &tables{}, time.Now()
	var all sync.WaitGroup
	all.Go(func() { n.topicRows = t.topicRows.ask(ctx, brokers, c.Topics) })
	all.Go(func() { n.groupRows = t.groupRows.ask(ctx, brokers, c.Groups) })
	all.Go(func() { n.queueRows = t.queueRows.ask(ctx, brokers, c.Queues) })
	all.Go(func() { n.deadRows = t.deadRows.ask(ctx, brokers, c.CountDeadLetters) })
	n.lagRows = t.lagRows.ask(ctx, brokers, func(ctx context.Context, _ string) ([]admin.In[*config.Lag], error) {
		var rows []admin.In[*config.Lag]
		err := c.ScanLag(ctx, admin.LagFilter{MaxIdleGroups: maxIdleGroups}, func(batch []admin.In[*config.Lag]) bool {
			rows = append(rows, batch...)
			return true
		})
		return rows, err
	})
	all.Wait()
	err := errors.Join(n.topicRows.err, n.groupRows.err, n.queueRows.err, n.lagRows.err)
	if !n.deadRows.forbidden() { // The page of dead letters reports a missing right itself.
		err = errors.Join(err, n.deadRows.err)
	}
	noted := map[string]bool{}
	for _, f := range failures("", err) {
		note := f.notice()
		if !denied(f.err) {
			note.Remedy = "its figures here are the last known ones; the page Overview says what to do"
		}
		if !noted[f.broker] {
			noted[f.broker], n.failures = true, append(n.failures, note)
		}
	}
	n.sum(t, now)
	return n
}

// subjects collects topics or groups by name.
type subjects map[string]*subject

func (all subjects) in(broker, name string) *subject {
	s := all[name]
	if s == nil {
		s = &subject{Name: name}
		all[name] = s
	}
	if i, found := slices.BinarySearch(s.Brokers, broker); !found {
		s.Brokers = slices.Insert(s.Brokers, i, broker)
	}
	return s
}

// sum makes the subjects from the rows, and their rates from the difference to the last tables.
func (t *tables) sum(last *tables, now time.Time) {
	topics, groups := subjects{}, subjects{}
	for broker, rows := range t.topicRows.rows {
		for _, row := range rows {
			s := topics.in(broker, row.GetName())
			s.Queues += int64(row.GetWriteQueues())
			if kind := rocketmq.TopicType(row.GetAttributes()); s.Kind == "" || kind != rocketmq.TypeNormal {
				s.Kind = strings.ToLower(kind)
			}
		}
	}
	for broker, rows := range t.groupRows.rows {
		for _, row := range rows {
			if s := groups.in(broker, row.GetName()); row.ConsumeEnable != nil && !row.GetConsumeEnable() {
				s.Kind = "disabled"
			} else if isLiteGroup(row) && s.Kind != "disabled" {
				s.Kind = "lite"
			} else if row.GetConsumeMessageOrderly() && s.Kind == "" {
				s.Kind = "fifo"
			}
		}
	}
	for broker, rows := range t.deadRows.rows {
		for _, row := range rows {
			s := groups.in(broker, row.Group)
			s.Dead, s.Resent, s.Archived = s.Dead+row.Waiting, s.Resent+row.Resent, s.Archived+row.Archived
		}
	}
	t.sumQueues(last, topics)
	t.sumLags(last, topics, groups)
	t.sampled, t.topics, t.groups = true, topics.sorted(), groups.sorted()
	for _, s := range t.topics {
		if !system(s.Name) {
			t.in.Rate += s.Rate
		}
	}
	for _, s := range t.groups {
		if s.use != notRead && s.use != withMembers {
			t.groupsWithoutMembers++
		}
		t.out.Rate, t.out.Lag, t.out.Dead = t.out.Rate+s.Rate, t.out.Lag+s.Lag, t.out.Dead+s.Dead
	}
	if last.sampled {
		t.times = append(last.times[max(0, len(last.times)-keptSamples+1):], now)
		extend(t.topics, last.topics)
		extend(t.groups, last.groups)
		t.in.extend(&last.in)
		t.out.extend(&last.out)
	}
}

// firstKept returns the offset of a queue's first message that is neither removed nor deleted with its topic.
func firstKept(q *client.Queue) int64 { return max(client.Oldest(q), q.GetDeletedBelow()) }

func (t *tables) sumQueues(last *tables, topics subjects) {
	for broker, rows := range t.queueRows.rows {
		growth := map[string]int64{}
		for _, q := range last.queueRows.rows[broker] {
			growth[q.GetTopic()] -= q.GetMaxQueueOffset()
		}
		for _, q := range rows {
			growth[q.GetTopic()] += q.GetMaxQueueOffset()
			// The queues of a deleted topic stay in the storage, and are no reason to list it.
			kept := q.GetMaxQueueOffset() - firstKept(q)
			if kept > 0 || q.GetDeletedBelow() == 0 {
				topics.in(broker, q.GetTopic()).Messages += kept
			}
		}
		seconds := t.queueRows.seconds(last.queueRows, broker)
		for topic, n := range growth {
			if n > 0 && seconds > 0 && topics[topic] != nil {
				topics[topic].Rate += float64(n) / seconds
			}
		}
	}
}

// sumLags counts as finished what is no lag. The offset would not do: it stands still behind one message that fails.
func (t *tables) sumLags(last *tables, topics, groups subjects) {
	type queue struct {
		group, topic string
		id           int32
		resetEpoch   uint32 // What a reset has skipped was not consumed, so the count begins anew.
	}
	queueOf := func(l *config.Lag) queue { return queue{l.GetGroup(), l.GetTopic(), l.GetQueueId(), l.GetResetEpoch()} }
	for broker, rows := range t.lagRows.rows {
		finished := make(map[queue]int64, len(rows))
		for _, l := range last.lagRows.rows[broker] {
			if l.GetLag() >= 0 {
				finished[queueOf(l)] = finishedOf(l)
			}
		}
		seconds := t.lagRows.seconds(last.lagRows, broker)
		for _, l := range rows {
			s := groups.in(broker, l.GetGroup())
			s.Queues, s.use = s.Queues+1, max(s.use, usageOf(l))
			if l.GetLag() < 0 || l.GetUnsubscribed() {
				continue
			}
			s.Lag += l.GetLag()
			if topic := topics[l.GetTopic()]; topic != nil {
				topic.Lag += l.GetLag()
			}
			if before, ok := finished[queueOf(l)]; ok && seconds > 0 {
				s.Rate += float64(max(0, finishedOf(l)-before)) / seconds
			}
		}
	}
}

// finishedOf returns how many messages of its queue a group has finished. Waiting retries are not in the queue yet,
// and what retention has removed was not finished.
func finishedOf(l *config.Lag) int64 {
	return l.GetMaxOffset() - l.GetLag() - l.GetRemoved() + l.GetRetries().GetMessages()
}

func (all subjects) sorted() []*subject {
	return slices.SortedFunc(maps.Values(all), func(a, b *subject) int { return cmp.Compare(a.Name, b.Name) })
}

// extend gives subjects the plots of the last ones, one sample longer.
func extend(all, last []*subject) {
	room := maxPlotted
	for _, s := range all {
		if room == 0 {
			break
		}
		s.extend(find(last, s.Name))
		if s.rates != nil || s.lags != nil {
			room--
		}
	}
}

func (s *subject) extend(last *subject) {
	if last != nil {
		s.rates, s.lags = last.rates, last.lags
	}
	s.rates, s.lags = s.rates.with(s.Rate), s.lags.with(float64(s.Lag))
}

// find returns the subject of a name; nil if there is none.
func find(sorted []*subject, name string) *subject {
	byName := func(s *subject, name string) int { return cmp.Compare(s.Name, name) }
	if i, ok := slices.BinarySearchFunc(sorted, name, byName); ok {
		return sorted[i]
	}
	return nil
}

// system reports whether a topic is the broker's own, or has the retries or dead letters of a group.
func system(topic string) bool {
	return rocketmq.IsInternalTopic(topic) || topic == rocketmq.TopicAutoCreate ||
		strings.HasPrefix(topic, rocketmq.RetryPrefix) || strings.HasPrefix(topic, rocketmq.DeadLetterPrefix)
}
