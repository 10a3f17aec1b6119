package route

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
)

// Errors of lookups.
var (
	ErrNoTopic = errdefs.New(errdefs.NotFound, "TOPIC_NOT_FOUND", "the topic does not exist")
	ErrNoGroup = errdefs.New(errdefs.NotFound, "GROUP_NOT_FOUND", "the consumer group does not exist")
)

// Mixed is the type of a topic that takes messages of all types.
const Mixed = "MIXED"

const (
	typeAttribute = "message.type"
	permWrite     = 2
	permRead      = 4
)

// Share is the queues that a topic has in one broker group.
type Share struct {
	*Broker
	// Readable and Writable count the queues, from 0 on, that permit it. A wiped broker group has none that is
	// Writable.
	Readable, Writable int32
	// Searchable is Readable for the queries of tools, which brokerPermission does not forbid.
	Searchable int32
	// Config is the topic's entry in the table. It must not be changed.
	Config *config.Topic

	// targets counts the writable queues that sends go to: one beyond the topic's read queues would hide them.
	targets int32
	denied  int32 // see closure
}

func shareOf(b *Broker, e *config.Topic, closed closure) Share {
	s := Share{Broker: b, Config: e, denied: closed.denied}
	if e.GetPerm()&permRead != 0 {
		s.Searchable = e.GetReadQueues()
	}
	if closed.denied&permRead == 0 {
		s.Readable = s.Searchable
	}
	if e.GetPerm()&permWrite != 0 && !closed.wiped {
		s.Writable, s.targets = e.GetWriteQueues(), s.QueuesInUse()
	}
	return s
}

// Topic is a topic across the broker groups that have it.
type Topic struct {
	Name string
	// Type is the attribute message.type in the first of them, in upper case; NORMAL where there is none.
	Type   string
	Shares []Share

	incomplete error     // why it is not known whether another broker group has the topic
	doubtful   []*Broker // whose config sync leader has not just answered
	stale      []*Broker // whose share is known only from a slave that has been away
	unwritable bool      // routes show no permission to write
}

// Accepting counts the queues of a share, from 0 on, that take sends: also those which only an old route still has. A
// topic that no broker group lets producers write to takes none, as no new route would help them.
func (t Topic) Accepting(s Share) int32 {
	permits := func(s Share) bool { return s.Config.GetPerm()&permWrite != 0 }
	switch old := s.Config.GetGrace().GetWriteQueues(); {
	case s.RefusesSends():
	case permits(s) && s.Config.GetWriteQueues() > 0: // RocketMQ also takes a send to a queue that is only read
		return max(old, s.Config.GetWriteQueues(), s.Config.GetReadQueues())
	case permits(s):
		return old
	case old > 0 && slices.ContainsFunc(t.Shares, permits):
		return old
	}
	return 0
}

// Topic returns a topic as it was a moment ago. Only an unknown one waits for the tables.
func (c *Cluster) Topic(ctx context.Context, name string) (Topic, error) {
	return c.find(ctx, name, recent)
}

// TopicAt is Topic for a request to one broker group. What the other groups have of the topic may be older.
func (c *Cluster) TopicAt(ctx context.Context, b *Broker, name string) (Topic, error) {
	return c.findFor(ctx, name, recent, b)
}

// Route returns a topic as ForRoute does, and creates it where the options say so and the caller in ctx may.
func (c *Cluster) Route(ctx context.Context, name string) (Topic, error) {
	t, err := c.findOrCreate(ctx, name, current)
	if err != nil {
		return t, err
	}
	t, err = c.ForRoute(ctx, t)
	t.unwritable = false // here the proxy chooses the queue of a key, and Send refuses
	return t, err
}

// Destination is Topic for a send, which creates the topic where the options say so.
func (c *Cluster) Destination(ctx context.Context, name string) (Topic, error) {
	return c.findOrCreate(ctx, name, recent)
}

func (c *Cluster) findOrCreate(ctx context.Context, name string, f freshness) (Topic, error) {
	t, err := c.find(ctx, name, f)
	if !errors.Is(err, ErrNoTopic) || !c.o.CreateTopics || ofGroup(name) {
		return t, err
	}
	topic := &config.Topic{
		Name: name, ReadQueues: c.o.Queues, WriteQueues: c.o.Queues, Attributes: map[string]string{typeAttribute: Mixed},
	}
	err = access.From(ctx).Creating(name, func() error {
		return cmp.Or(DoAll(c.brokers, func(b *Broker) error {
			if c.Retiring(ctx, b) {
				return nil
			}
			// It goes on if the client gives up, as no later call would complete it.
			if _, err := b.tables.Topics().CreateForClient(context.WithoutCancel(ctx), topic); !created(err) {
				return err
			}
			return nil
		})...)
	})
	if err != nil {
		return t, err
	}
	return c.find(ctx, name, certain)
}

func created(err error) bool { return err == nil || errdefs.ClassOf(err) == errdefs.AlreadyExists }

// ofGroup reports whether a topic has the retries or the dead letters of a consumer group.
func ofGroup(topic string) bool {
	return strings.HasPrefix(topic, rocketmq.RetryPrefix) || strings.HasPrefix(topic, rocketmq.DeadLetterPrefix)
}

func (c *Cluster) find(ctx context.Context, name string, f freshness) (Topic, error) {
	return c.findFor(ctx, name, f, nil)
}

// findFor is find for a request that only one broker group will serve; nil: any may.
func (c *Cluster) findFor(ctx context.Context, name string, f freshness, only *Broker) (Topic, error) {
	t := Topic{Name: name, Shares: make([]Share, 0, len(c.brokers))}
	var unknown []error   // for each of t.doubtful
	var awaited []finding // nil as long as the cache has all that is needed
	for i, b := range c.brokers {
		e, ok := b.findCached(name, c.atFor(b, f, only))
		if !ok && awaited == nil {
			awaited = c.findAll(ctx, name, f, only)
		}
		if awaited != nil {
			e = awaited[i]
		}
		unknown = t.take(b, e, unknown)
	}
	t.takeNotes(unknown)
	switch {
	case len(t.Shares) > 0:
		return t, nil
	case f != certain:
		return c.find(ctx, name, certain)
	case t.incomplete != nil:
		return t, t.incomplete
	case strings.HasPrefix(name, "%LMQ%"):
		return t, ErrNoTopic.WithMsg("the proxy serves no light queues, and so not RocketMQ's MQTT").With("topic", name)
	case strings.HasPrefix(name, rocketmq.DeadLetterPrefix):
		return t, ErrNoTopic.With("topic", name).
			WithRemedy("it is created with the first dead letter, or by `tandemctl topic create %s --queues 1`", name)
	case c.o.CreateTopics: // a classic client that gives up after this answer never makes the send that would
		return t, ErrNoTopic.With("topic", name).
			WithRemedy("create it: `tandemctl topic create %s`; a send does that only if its client takes the route of %s",
				name, rocketmq.TopicAutoCreate)
	}
	return t, ErrNoTopic.With("topic", name).
		WithRemedy("create it: `tandemctl topic create %s`; or set autoCreateTopicEnable of the proxy", name)
}

// CachedTopicAt returns what TopicAt would, and true, if that needs no wait.
func (c *Cluster) CachedTopicAt(only *Broker, name string) (Topic, bool) {
	t := Topic{Name: name, Shares: make([]Share, 0, len(c.brokers))}
	var unknown []error
	for _, b := range c.brokers {
		e, ok := b.findCached(name, c.atFor(b, recent, only))
		if !ok {
			return Topic{}, false
		}
		unknown = t.take(b, e, unknown)
	}
	t.takeNotes(unknown)
	return t, len(t.Shares) > 0
}

// take adds what a broker group has of the topic. It appends to unknown for each of t.doubtful.
func (t *Topic) take(b *Broker, e finding, unknown []error) []error {
	if !e.fresh() || b.Leaderless() {
		t.doubtful, unknown = append(t.doubtful, b), append(unknown, e.unknown())
	}
	if e.stale {
		t.stale = append(t.stale, b)
	}
	if t.Name == rocketmq.TopicTransactionCheckMax { // the storage writes to it without an entry in the table
		e.value = &config.Topic{Name: t.Name, ReadQueues: 1, WriteQueues: 1, Perm: new(int32(permRead))}
	}
	if e.value != nil {
		t.Shares = append(t.Shares, shareOf(b, e.value, e.closed.forTopic(t.Name)))
		t.Type = cmp.Or(t.Type, typeOf(e.value))
	}
	return unknown
}

// at lowers what is asked of a broker group that is down while others serve.
func (c *Cluster) at(b *Broker, f freshness) freshness {
	if f != certain && b.Down() && slices.ContainsFunc(c.brokers, (*Broker).Up) {
		return instant
	}
	return f
}

func typeOf(t *config.Topic) string {
	if ofGroup(t.GetName()) {
		return Mixed
	}
	return rocketmq.TopicType(t.GetAttributes())
}

// Group returns the current settings of a consumer group in the first broker group that has it. Where none has, and
// the options let the first receive create it, the settings are nil, which means the defaults.
func (c *Cluster) Group(ctx context.Context, name string) (*config.Group, error) {
	var unknown error
	for _, f := range []freshness{current, certain} {
		unknown = nil
		groups, errs := AskAll(c.brokers, func(b *Broker) (*config.Group, error) {
			return b.groups.get(ctx, name, c.at(b, f))
		})
		for i, b := range c.brokers {
			if groups[i] != nil {
				return groups[i], nil
			}
			if err := errs[i]; err != nil { // it may be an ordered group there
				unknown = errdefs.As(err).With("broker", b.Name).With("group", name).
					WithRemedy("start config sync there, or create the group in a broker group that is up")
			}
		}
	}
	if unknown != nil || c.o.CreateGroups || strings.HasPrefix(name, rocketmq.SystemGroupPrefix) { // as RocketMQ does
		return nil, unknown
	}
	return nil, ErrNoGroup.With("group", name).
		WithRemedy("create it: `tandemctl group create %s`; or set autoCreateSubscriptionGroup of the proxy", name)
}

// HasGroup reports whether a broker group that is up may know a consumer group: by its entry, or by its offsets in a
// topic, as Go consumers make no entry.
func (c *Cluster) HasGroup(ctx context.Context, name, topic string) bool {
	has, _ := AskAll(c.brokers, func(b *Broker) (bool, error) { return b.mayKnow(ctx, name, topic), nil })
	return slices.Contains(has, true)
}

func (b *Broker) mayKnow(ctx context.Context, group, topic string) bool {
	if !b.Up() { // it gets no copy now
		return false
	}
	if g, err := b.groups.get(ctx, group, current); g != nil || err != nil {
		return true
	}
	offsets, err := b.tables.Offsets().Query(ctx, group, topic)
	return len(offsets) > 0 || err != nil && errdefs.ClassOf(err) != errdefs.NotFound &&
		errdefs.ClassOf(err) != errdefs.InvalidArgument
}

// GroupAt returns a consumer group as one broker group has it. One that is missing there is created, with the settings
// that it has in another broker group, so that it is ordered in all of them or in none.
func (c *Cluster) GroupAt(ctx context.Context, b *Broker, name string) (*config.Group, error) {
	return c.groupAt(ctx, b, name, true)
}

// ExistingGroupAt is GroupAt for a consumer that cannot use a group with the default settings. It returns nil if no
// broker group has the consumer group.
func (c *Cluster) ExistingGroupAt(ctx context.Context, b *Broker, name string) (*config.Group, error) {
	return c.groupAt(ctx, b, name, false)
}

func (c *Cluster) groupAt(ctx context.Context, b *Broker, name string, mayBeNew bool) (*config.Group, error) {
	g, err := b.groups.get(ctx, name, recent)
	if g == nil {
		g, err = b.groups.get(ctx, name, certain)
	}
	if g != nil || err != nil {
		return g, err
	}
	g, err = c.Group(ctx, name)
	if err != nil || g == nil && !mayBeNew || b.found.standsIn.Load() { // a slave creates nothing
		return g, err
	}
	_, err = b.tables.Groups().CreateForClient(ctx, cmp.Or(g, &config.Group{Name: name}))
	if e := errdefs.As(err); g != nil && e != nil && e.Class == errdefs.InvalidArgument {
		_, err = b.tables.Groups().CreateForClient(ctx, withoutRefused(g, e.Field))
	}
	if !created(err) {
		return nil, err
	}
	return b.groups.get(ctx, name, certain)
}

// withoutRefused returns a group without the stored settings that have no effect, and that a new entry may not have.
func withoutRefused(g *config.Group, field string) *config.Group {
	g, known := proto.CloneOf(g), rocketmq.GroupAttributes()
	maps.DeleteFunc(g.GetAttributes(), func(name, value string) bool {
		_, obeyed := known[name]
		return !obeyed || known.Check(name, value) != nil
	})
	if strings.HasSuffix(field, "retry_policy_json") {
		g.RetryPolicyJson = ""
	}
	return g
}
