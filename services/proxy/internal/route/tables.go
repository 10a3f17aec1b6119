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

// QueueData is the queues that a topic has in one broker group, as in RocketMQ's routes.
type QueueData struct {
	*Broker
	// ReadQueues and WriteQueues count the queues, from 0 on, that may be read and written. After wipeWritePerm,
	// WriteQueues is 0.
	ReadQueues, WriteQueues int32
	// AdminReadQueues is ReadQueues for the queries of tools, which brokerPermission does not forbid.
	AdminReadQueues int32
	// Config is the topic's entry in the table. It must not be changed.
	Config *config.Topic

	// sendQueueCount counts the queues that sends go to. A queue beyond the wanted read queues gets none.
	sendQueueCount int32
	deniedPerm     int32 // It has the permission bits that brokerPermission lacks.
}

func queueDataOf(b *Broker, e *config.Topic, closed permRestriction) QueueData {
	s := QueueData{Broker: b, Config: e, deniedPerm: closed.deniedPerm}
	if e.GetPerm()&permRead != 0 {
		s.AdminReadQueues = config.ServedQueues(e)
	}
	if closed.deniedPerm&permRead == 0 {
		s.ReadQueues = s.AdminReadQueues
	}
	if e.GetPerm()&permWrite != 0 && !closed.writeWiped {
		s.WriteQueues, s.sendQueueCount = e.GetWriteQueues(), s.UsableWriteQueues()
	}
	return s
}

// Topic is a topic across the broker groups that have it.
type Topic struct {
	Name string
	// Type is the attribute message.type in the first broker group, in upper case. The default is NORMAL.
	Type       string
	QueueDatas []QueueData

	incompleteErr     error     // It says why it is unknown whether another broker group has the topic.
	unansweredBrokers []*Broker // The config sync leaders of these groups have not just answered.
	staleBrokers      []*Broker // The queues of these groups are known only from a slave that has been away.
	showsReadOnly     bool      // Routes show no permission to write.
}

// AcceptingQueueCount counts a broker group's queues, from 0 on, that take sends: also those which only an old route
// still has. A topic that no broker group lets producers write to takes none, as no new route would help them.
func (t Topic) AcceptingQueueCount(s QueueData) int32 {
	permits := func(s QueueData) bool { return s.Config.GetPerm()&permWrite != 0 }
	switch old := s.Config.GetGrace().GetWriteQueues(); {
	case s.RefusesSends():
	case permits(s): // RocketMQ also takes a send to a queue that is only read
		return max(old, s.Config.GetWriteQueues(), config.ServedQueues(s.Config))
	case old > 0 && slices.ContainsFunc(t.QueueDatas, permits):
		return old
	}
	return 0
}

// Topic returns a topic as it was a moment ago. Only an unknown one waits for the tables.
func (c *Cluster) Topic(ctx context.Context, name string) (Topic, error) {
	return c.findTopic(ctx, name, recentlyCached)
}

// TopicAt is Topic for a request to one broker group. What the other groups have of the topic may be older.
func (c *Cluster) TopicAt(ctx context.Context, b *Broker, name string) (Topic, error) {
	return c.findTopicAt(ctx, name, recentlyCached, b)
}

// TopicForRoute returns a topic as CompleteOrderedRoute does, and creates it if the options say so and the caller in ctx may.
func (c *Cluster) TopicForRoute(ctx context.Context, name string) (Topic, error) {
	t, err := c.findOrCreateTopic(ctx, name, freshIfNear)
	if err != nil {
		return t, err
	}
	t, err = c.CompleteOrderedRoute(ctx, t)
	t.showsReadOnly = false // Here the proxy chooses the queue of a key, so Send refuses instead.
	return t, err
}

// TopicForSend returns the topic of a send, and creates it if the options say so.
func (c *Cluster) TopicForSend(ctx context.Context, name string) (Topic, error) {
	return c.findOrCreateTopic(ctx, name, recentlyCached)
}

func (c *Cluster) findOrCreateTopic(ctx context.Context, name string, f requiredFreshness) (Topic, error) {
	t, err := c.findTopic(ctx, name, f)
	if err == nil || !c.opts.AutoCreateTopics || isRetryOrDLQ(name) {
		return t, err
	}
	// A caller that is not identified gets here if a rule allows it to ask for routes.
	if err = c.ErrorForCreator(ctx, t, err); !errors.Is(err, ErrNoTopic) || access.CallerFrom(ctx).IsRevoked() {
		return t, err
	}
	takesTopics := func(b *Broker) bool { return !b.isLost() && (!b.InLongOutage() || !b.LacksConfigLeader()) }
	topic := &config.Topic{
		Name: name, ReadQueues: c.opts.NewTopicQueueCount, WriteQueues: c.opts.NewTopicQueueCount,
		Attributes: map[string]string{typeAttribute: Mixed},
	}
	err = access.CallerFrom(ctx).AutoCreateTopic(name, func() error {
		return cmp.Or(DoAll(c.brokers, func(b *Broker) error {
			if !takesTopics(b) && slices.ContainsFunc(c.brokers, takesTopics) || c.IsBrokerRetiring(ctx, b) {
				return nil
			}
			// It goes on if the client gives up, as no later call would complete it.
			if _, err := b.configSync.Topics().CreateForClient(
				c.opts.Gate.OnBehalfOfClient(context.WithoutCancel(ctx)), topic,
			); !createdOrExists(err) {
				return err
			}
			return nil
		})...)
	})
	if err != nil {
		return t, err
	}
	return c.findTopic(ctx, name, alwaysFresh)
}

func createdOrExists(err error) bool {
	return err == nil || errdefs.ClassOf(err) == errdefs.AlreadyExists
}

func isRetryOrDLQ(topic string) bool {
	return strings.HasPrefix(topic, rocketmq.RetryPrefix) || strings.HasPrefix(topic, rocketmq.DeadLetterPrefix)
}

func (c *Cluster) findTopic(ctx context.Context, name string, f requiredFreshness) (Topic, error) {
	maySkipFarGroups := f == freshIfNear &&
		slices.ContainsFunc(c.brokers, func(b *Broker) bool { return c.isFarAndUnchanged(b, name) })
	if maySkipFarGroups {
		if t, err := c.findTopicAt(ctx, name, f, nil); !c.needsFarGroups(t) {
			return t, err
		}
	}
	if f == freshIfNear {
		f = freshIfQuick
	}
	return c.findTopicAt(ctx, name, f, nil)
}

// findTopicAt looks a topic up in all broker groups. only is the group that will serve the request, or nil if any may.
func (c *Cluster) findTopicAt(ctx context.Context, name string, f requiredFreshness, only *Broker) (Topic, error) {
	t := Topic{Name: name, QueueDatas: make([]QueueData, 0, len(c.brokers))}
	var unknown []error       // It has an entry for each of t.unanswered.
	var awaited []brokerTopic // It stays nil as long as the cache has all that is needed.
	for i, b := range c.brokers {
		e, ok := b.findCachedTopic(name, c.topicFreshnessAt(b, name, f, only))
		if !ok && awaited == nil {
			awaited = c.findTopicEntries(ctx, name, f, only)
		}
		if awaited != nil {
			e = awaited[i]
		}
		unknown = t.addBrokerGroup(b, e, unknown)
	}
	t.useCopiedQueueCounts(unknown)
	switch {
	case len(t.QueueDatas) > 0:
		return t, nil
	case f != alwaysFresh:
		return c.findTopic(ctx, name, alwaysFresh)
	case t.incompleteErr != nil:
		return t, t.incompleteErr
	case strings.HasPrefix(name, "%LMQ%"):
		return t, ErrNoTopic.WithMsg("the proxy serves no light queues, and so not RocketMQ's MQTT").With("topic", name)
	case strings.HasPrefix(name, rocketmq.DeadLetterPrefix):
		return t, ErrNoTopic.With("topic", name).
			WithRemedy("it is created with the first dead letter, or by `tandemctl topic create %s --queues 1`", name)
	case c.opts.AutoCreateTopics: // A classic client may give up before the send that would create the topic.
		return t, ErrNoTopic.With("topic", name).
			WithRemedy("create it: `tandemctl topic create %s`; a send does that only if its client takes the route of %s",
				name, rocketmq.TopicAutoCreate)
	}
	return t, ErrNoTopic.With("topic", name).
		WithRemedy("create it: `tandemctl topic create %s`; or set autoCreateTopicEnable of the proxy", name)
}

// CachedTopicAt is like TopicAt, but returns false instead of waiting for a lookup.
func (c *Cluster) CachedTopicAt(only *Broker, name string) (Topic, bool) {
	t := Topic{Name: name, QueueDatas: make([]QueueData, 0, len(c.brokers))}
	var unknown []error
	for _, b := range c.brokers {
		e, ok := b.findCachedTopic(name, c.topicFreshnessAt(b, name, recentlyCached, only))
		if !ok {
			return Topic{}, false
		}
		unknown = t.addBrokerGroup(b, e, unknown)
	}
	t.useCopiedQueueCounts(unknown)
	return t, len(t.QueueDatas) > 0
}

// addBrokerGroup adds what a broker group has of the topic. If the group has not just answered, it appends to unknown.
func (t *Topic) addBrokerGroup(b *Broker, e brokerTopic, unknown []error) []error {
	if isCurrent := e.fresh() || b.isFar() && b.isUnchanged(e.cached); !isCurrent || b.LacksConfigLeader() {
		t.unansweredBrokers, unknown = append(t.unansweredBrokers, b), append(unknown, e.errIfNeverFetched())
	}
	if e.fromStaleSlave {
		t.staleBrokers = append(t.staleBrokers, b)
	}
	if t.Name == rocketmq.TopicTransactionCheckMax { // the storage writes to it without an entry in the table
		e.value = &config.Topic{Name: t.Name, ReadQueues: 1, WriteQueues: 1, Perm: new(int32(permRead))}
	}
	if e.value != nil {
		t.QueueDatas = append(t.QueueDatas, queueDataOf(b, e.value, e.restriction.forTopic(t.Name)))
		t.Type = cmp.Or(t.Type, messageTypeOf(e.value))
	}
	return unknown
}

func messageTypeOf(t *config.Topic) string {
	if isRetryOrDLQ(t.GetName()) {
		return Mixed
	}
	return rocketmq.TopicType(t.GetAttributes())
}

// ConsumerGroup returns the current settings of a consumer group in the first broker group that has it. Where none has,
// and the options let the first receive create it, the settings are nil, which means the defaults.
func (c *Cluster) ConsumerGroup(ctx context.Context, name string) (*config.Group, error) {
	var unknown error
	for _, f := range []requiredFreshness{freshIfQuick, alwaysFresh} {
		unknown = nil
		answers := askAhead(c.brokers, func(b *Broker) (*config.Group, error) {
			return b.groupCache.get(ctx, name, c.requiredFreshnessAt(b, f))
		})
		for i, b := range c.brokers {
			group, err := answers[i]()
			if group != nil {
				return group, nil
			}
			if err != nil { // The consumer group may be an ordered one there.
				unknown = errdefs.As(err).With("broker", b.Name).With("group", name).
					WithRemedy("start config sync there, or create the group in a broker group that is up")
			}
		}
	}
	if unknown != nil || c.opts.AutoCreateGroups ||
		strings.HasPrefix(name, rocketmq.SystemGroupPrefix) { // as in RocketMQ
		return nil, unknown
	}
	return nil, ErrNoGroup.With("group", name).
		WithRemedy("create it: `tandemctl group create %s`; or set autoCreateSubscriptionGroup of the proxy", name)
}

// MayKnowGroup reports whether a broker group that is up may know a consumer group: by its entry, or by its offsets in
// a topic, as Go consumers make no entry.
func (c *Cluster) MayKnowGroup(ctx context.Context, name, topic string) bool {
	has, _ := AskAll(c.brokers, func(b *Broker) (bool, error) { return b.mayKnowGroup(ctx, name, topic), nil })
	return slices.Contains(has, true)
}

func (b *Broker) mayKnowGroup(ctx context.Context, group, topic string) bool {
	if !b.Up() { // Nothing is sent to this broker group now.
		return false
	}
	if g, err := b.groupCache.get(ctx, group, freshIfQuick); g != nil || err != nil {
		return true
	}
	offsets, err := b.configSync.Offsets().Query(ctx, group, topic)
	return len(offsets) > 0 || err != nil && errdefs.ClassOf(err) != errdefs.NotFound &&
		errdefs.ClassOf(err) != errdefs.InvalidArgument
}

// EnsureGroupAt returns a consumer group as one broker group has it. One that is missing there is created, with the
// settings that it has in another broker group, so that it is ordered in all of them or in none. One that no broker
// group has is the NewGroup for the topics that its consumer reads. That is not saved while a lost broker group may
// have the consumer group, so that those settings hold after its return.
func (c *Cluster) EnsureGroupAt(ctx context.Context, b *Broker, name string, topics ...string) (*config.Group, error) {
	newGroup := func() *config.Group { return c.NewGroup(ctx, name, topics) }
	if c.isGroupHiddenBy((*Broker).isLost, b, name) {
		return newGroup(), nil
	}
	group, err := c.ensureGroupAt(ctx, b, name, newGroup)
	if errors.Is(err, errNoAnswer) && c.isGroupHiddenBy((*Broker).isLost, b, name) {
		return newGroup(), nil
	}
	return group, err
}

// NewGroup returns the settings with which a consumer group is created for a consumer of these topics. It is orderly
// if one of them has the type FIFO.
func (c *Cluster) NewGroup(ctx context.Context, name string, topics []string) *config.Group {
	isFIFO := func(topic string) bool {
		if isRetryOrDLQ(topic) {
			return false
		}
		t, _ := c.Topic(ctx, topic) // The consumer's reads report a failure.
		return t.Type == rocketmq.TypeFIFO
	}
	return &config.Group{Name: name, ConsumeMessageOrderly: slices.ContainsFunc(topics, isFIFO)}
}

// EnsureClassicGroupAt is EnsureGroupAt for classic consumers, whose order does not depend on the settings. While only
// a broker group that does not answer could have the consumer group, it returns nil and creates nothing.
func (c *Cluster) EnsureClassicGroupAt(
	ctx context.Context, b *Broker, name string, topics ...string,
) (*config.Group, error) {
	if c.isGroupHiddenBy((*Broker).Silent, b, name) {
		return nil, nil
	}
	group, err := c.ensureGroupAt(ctx, b, name, func() *config.Group { return c.NewGroup(ctx, name, topics) })
	if here := b.groupCache.peek(name); errors.Is(err, errNoAnswer) && c.opts.AutoCreateGroups && here.fresh() {
		return here.value, nil
	}
	return group, err
}

// isGroupHiddenBy reports whether a consumer group could be created at b, except that, by the caches, a broker group
// that is away may have it.
func (c *Cluster) isGroupHiddenBy(isAway func(*Broker) bool, b *Broker, name string) (hidden bool) {
	if !c.opts.AutoCreateGroups || !slices.ContainsFunc(c.brokers, isAway) {
		return false
	}
	if here := b.groupCache.peek(name); here.value != nil || !here.fresh() {
		return false
	}
	for _, other := range c.brokers {
		e, _ := other.groupCache.getWithoutWaiting(name, cachedOnly)
		if e.value != nil || !e.fresh() && !isAway(other) {
			return false
		}
		hidden = hidden || !e.everFetched
	}
	return hidden
}

// GetOrCopyGroupAt is EnsureGroupAt for a consumer that cannot use a group with the default settings. It returns nil if
// no broker group has the consumer group.
func (c *Cluster) GetOrCopyGroupAt(ctx context.Context, b *Broker, name string) (*config.Group, error) {
	return c.ensureGroupAt(ctx, b, name, func() *config.Group { return nil })
}

// ensureGroupAt creates what ifUnknown returns if no broker group has the consumer group, unless that is nil.
func (c *Cluster) ensureGroupAt(
	ctx context.Context, b *Broker, name string, ifUnknown func() *config.Group,
) (*config.Group, error) {
	g, err := b.groupCache.get(ctx, name, recentlyCached)
	if g == nil {
		g, err = b.groupCache.get(ctx, name, alwaysFresh)
	}
	if g != nil || err != nil {
		return g, err
	}
	g, err = c.ConsumerGroup(ctx, name)
	if err != nil || b.health.hasActingMaster.Load() { // An acting master creates nothing.
		return g, err
	}
	isCopy := g != nil
	if !isCopy {
		if g = ifUnknown(); g == nil {
			return nil, nil
		}
	}
	ctx = c.opts.Gate.OnBehalfOfClient(ctx)
	_, err = b.configSync.Groups().CreateForClient(ctx, g)
	if e := errdefs.As(err); isCopy && e != nil && e.Class == errdefs.InvalidArgument {
		_, err = b.configSync.Groups().CreateForClient(ctx, withoutInvalidSettings(g, e.Field))
	}
	if !createdOrExists(err) {
		return nil, err
	}
	return b.groupCache.get(ctx, name, alwaysFresh)
}

// withoutInvalidSettings returns a group without the stored settings that have no effect, and that a new entry may not
// have.
func withoutInvalidSettings(g *config.Group, field string) *config.Group {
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
