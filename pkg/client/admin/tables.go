package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// ErrExistsOtherwise says that a broker group has the entry that was to be created, with other settings.
var ErrExistsOtherwise = errdefs.New(errdefs.AlreadyExists, "EXISTS_OTHERWISE",
	"there is one of that name, with other settings")

// Entry is a topic or a consumer group.
type Entry interface {
	*config.Topic | *config.Group
	proto.Message
	GetName() string
	GetEtag() uint64
	GetUnknownJson() string
}

// entries is a table of one broker group.
type entries[E Entry] interface {
	List(ctx context.Context, prefix, after string, f func(E) error) error
	Get(ctx context.Context, name string) (E, error)
	Create(ctx context.Context, e E, ifVersion *config.Version) (E, error)
	Update(ctx context.Context, e E, fields []string, allowMissing bool, c config.Condition) (E, error)
}

// Table is the topics or the consumer groups of all broker groups. Its methods may be called concurrently.
type Table[E Entry] struct {
	c  *Cluster
	of func(*config.Client) entries[E]
	// resource is what the rights on an entry are about.
	resource func(name string) rights.Resource
	// warn adds the warnings that only this kind of entry has.
	warn func(context.Context, *advice[E])
	// made is what a node makes of a new entry, without what cannot be given.
	made func(E) E
	// remove deletes an entry in one broker group.
	remove func(ctx context.Context, b *Broker, c *config.Client, name string, o ChangeOptions) error
	// review may alter the steps of a change, or refuse it; nil: there is nothing to review.
	review func(context.Context, []*step[E], ChangeOptions) error
	// changed follows a change, with the broker groups in which it was made; nil: nothing does.
	changed func(context.Context, []*step[E], []In[Change[E]])
}

// TopicTable returns the topics. A change of the queues that a FIFO topic sends to is refused with ErrFIFOLag while
// its order could break, and a broker group that is being retired gets no new topic and no permission to write.
func (c *Cluster) TopicTable() Table[*config.Topic] {
	of := func(c *config.Client) entries[*config.Topic] { return c.Topics() }
	return Table[*config.Topic]{
		c: c, of: of, resource: rights.Topic, warn: c.warnOfTopic, made: madeTopic,
		review: c.reviewTopic, changed: noteElsewhere, remove: deleteTopic,
	}
}

// GroupTable returns the consumer groups.
func (c *Cluster) GroupTable() Table[*config.Group] {
	of := func(c *config.Client) entries[*config.Group] { return c.Groups() }
	return Table[*config.Group]{
		c: c, of: of, resource: rights.Group, warn: c.warnOfGroup, made: madeGroup, remove: deleteGroup,
	}
}

// Topics lists the topics that begin with a prefix, by name and broker group.
func (c *Cluster) Topics(ctx context.Context, prefix string) ([]In[*config.Topic], error) {
	return c.TopicTable().List(ctx, prefix)
}

// Groups lists the consumer groups that begin with a prefix, by name and broker group.
func (c *Cluster) Groups(ctx context.Context, prefix string) ([]In[*config.Group], error) {
	return c.GroupTable().List(ctx, prefix)
}

// List lists the entries that begin with a prefix, by name and broker group.
func (t Table[E]) List(ctx context.Context, prefix string) ([]In[E], error) {
	order := func(a, b E) int { return cmp.Compare(a.GetName(), b.GetName()) }
	return listed(ctx, t.c.Brokers(), order, withConfig(func(ctx context.Context, c *config.Client) ([]E, error) {
		return collect(func(add func(E) error) error { return t.listVisible(ctx, c, prefix, "", add) })
	}))
}

// Get returns an entry as each broker group has it. One that lacks it fails only if no other has it.
func (t Table[E]) Get(ctx context.Context, name string) ([]In[E], error) {
	return whereFound(Each(ctx, t.c, withConfig(func(ctx context.Context, c *config.Client) (E, error) {
		return t.of(c).Get(ctx, name)
	})))
}

// whereFound takes the broker groups that lack something for done, unless all of them lack it.
func whereFound[T any](found []In[T], err error) ([]In[T], error) {
	partial, ok := errors.AsType[*PartialError](err)
	if !ok {
		return found, err
	}
	rest := &PartialError{Done: partial.Done}
	for _, f := range partial.Failed {
		if errdefs.ClassOf(f.Err) == errdefs.NotFound {
			rest.Done = append(rest.Done, f.Broker)
		} else {
			rest.Failed = append(rest.Failed, f)
		}
	}
	switch {
	case len(rest.Failed) > 0:
		return found, rest
	case len(found) == 0:
		return nil, err
	}
	return found, nil
}

// ChangeOptions say how an entry is changed.
type ChangeOptions struct {
	// Etag that the entry must have in all broker groups together, see EtagOf; 0: any.
	Etag uint64
	// Create makes Update add a missing entry, modelled on another broker group's entry if there is one.
	Create bool
	// Force changes the queues of a FIFO topic although that can break the order of its messages.
	Force bool
	// OnlyAttribute limits the field `attributes` of an Update to the attribute of this name, which is removed if the
	// given entry lacks it. Each broker group keeps its other attributes, also those that are set meanwhile.
	// Several names have commas between them.
	OnlyAttribute string
	// ReplaceAttributes makes Patch remove all attributes that the given entry lacks. A topic's type and retention,
	// and a lite group's binding, stay unless the entry or the mask names them.
	ReplaceAttributes bool
	// DryRun makes the checks and returns what would happen, but changes nothing.
	DryRun bool
	// RemoveOffsets makes the deletion of a consumer group remove its offsets and its retry topics too.
	RemoveOffsets bool

	// keptAttributes names the attributes that outlast a replacement of all attributes, with commas between them.
	keptAttributes string
}

// Change is what became of an entry in one broker group. Before is nil where it is new.
type Change[E Entry] struct{ Before, After E }

// step is a change in one broker group, before it is made.
type step[E Entry] struct {
	broker *Broker
	chosen bool  // false: the change leaves this group alone
	before E     // nil: the group lacks the entry
	err    error // why it is not known whether it does
	entry  E     // to create; or, with fields, what to set
	fields []string
	create bool
	copied bool // The entry to create is modelled on another broker group's entry, so it must not get defaults.
	done   bool // An earlier call has made the change here.
}

// after is the entry as it will be.
func (s *step[E]) after(made func(E) E) E {
	switch {
	case !s.chosen || s.create && s.before != nil:
		return s.before
	case s.copied:
		return s.entry
	case s.create:
		return made(s.entry)
	case s.before == nil:
		return nil
	}
	return merged(s.before, s.entry, s.fields)
}

// merged returns base with the named fields of e; without names, with those that e has.
func merged[E Entry](base, e E, fields []string) E {
	out := proto.CloneOf(base)
	to, from := out.ProtoReflect(), proto.CloneOf(e).ProtoReflect()
	for all, i := to.Descriptor().Fields(), 0; i < all.Len(); i++ {
		f := all.Get(i)
		named := slices.Contains(fields, string(f.Name())) || slices.Contains(fields, "*")
		if from.Has(f) && (named || len(fields) == 0) {
			to.Set(f, from.Get(f))
		} else if named {
			to.Clear(f)
		}
	}
	return out
}

// plan reads the entry in all broker groups, also in those that are not chosen: they count for a review.
func (t Table[E]) plan(ctx context.Context, e E, fields []string) []*step[E] {
	chosen := t.c.Brokers()
	if deadline, ok := ctx.Deadline(); ok && len(t.c.everyBroker()) > 1 {
		// A silent broker group must leave the others time for the change.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	read, _ := each(ctx, t.c.everyBroker(), func(ctx context.Context, b *Broker) (*step[E], error) {
		s := &step[E]{broker: b, entry: e, fields: fields}
		s.chosen = slices.ContainsFunc(chosen, func(o *Broker) bool { return o.Name == b.Name })
		c, err := b.Config()
		if err == nil {
			s.before, err = t.readForChange(tracing.Untraced(ctx), c, e.GetName()) // An absent entry is no failure.
		}
		if errdefs.ClassOf(err) != errdefs.NotFound {
			s.err = err
		}
		return s, nil
	})
	steps := make([]*step[E], len(read))
	for i, r := range read {
		steps[i] = r.Value
	}
	return steps
}

// readForChange reads an entry. A node that is starting or taking over refuses reads, so this waits for the master as
// the change itself would.
func (t Table[E]) readForChange(ctx context.Context, c *config.Client, name string) (E, error) {
	giveUpAt := time.Now().Add(t.c.o.Timeout)
	for pause := (backoff.Backoff{Min: 20 * time.Millisecond, Max: 250 * time.Millisecond}); ; {
		e, err := t.of(c).Get(ctx, name)
		if !errors.Is(err, config.ErrNoMaster) || time.Now().After(giveUpAt) || !pause.Wait(ctx) {
			return e, err
		}
	}
}

// Create adds an entry to the broker groups. In a cluster, a group that has the same entry already counts as done.
func (t Table[E]) Create(ctx context.Context, e E, o ChangeOptions) ([]In[Change[E]], error) {
	if err := t.c.Layout().mixed; err != nil {
		return nil, err
	}
	steps := t.plan(ctx, e, nil)
	for _, s := range steps {
		s.create = true
	}
	return t.apply(ctx, steps, o)
}

// Update sets the named fields of an entry. A broker group that lacks the entry fails only if no other has it.
func (t Table[E]) Update(ctx context.Context, e E, fields []string, o ChangeOptions) ([]In[Change[E]], error) {
	if err := t.c.Layout().mixed; err != nil {
		return nil, err
	}
	steps := t.plan(ctx, e, fields)
	model := slices.IndexFunc(steps, func(s *step[E]) bool { return s.before != nil })
	for _, s := range steps {
		if o.Create && model >= 0 && s.before == nil && s.err == nil {
			s.create, s.copied = true, true
			s.entry = merged(steps[model].before, overAttributes(steps[model].before, e, o), fields)
		}
	}
	return whereFound(t.apply(ctx, steps, o))
}

func (t Table[E]) apply(ctx context.Context, steps []*step[E], o ChangeOptions) ([]In[Change[E]], error) {
	if t.review != nil {
		if err := t.review(ctx, steps, o); err != nil {
			return nil, err
		}
	}
	if o.Create {
		var err error
		if o.Create, err = t.mayCreate(steps); err != nil {
			return nil, err
		}
	}
	if err := t.checkEtagOfSteps(steps, o); err != nil {
		return nil, err
	}
	t = t.forOptions(o)
	var brokers []*Broker
	byBroker := map[*Broker]*step[E]{}
	for _, s := range steps {
		if s.chosen {
			brokers, byBroker[s.broker] = append(brokers, s.broker), s
		}
	}
	changes, err := each(ctx, brokers, func(ctx context.Context, b *Broker) (Change[E], error) {
		after, err := t.save(ctx, byBroker[b], o)
		return Change[E]{byBroker[b].before, after}, err
	})
	if t.changed != nil {
		t.changed(ctx, steps, changes)
	}
	return changes, err
}

// mayCreate checks the caller's right where an update would create the entry. A caller without that right must not
// create an entry either that is deleted during the call.
func (t Table[E]) mayCreate(steps []*step[E]) (allowed bool, _ error) {
	for _, s := range steps {
		resource := t.resource(s.entry.GetName())
		if s.chosen && s.before == nil && s.err == nil {
			return true, t.c.caller.Check(rights.Create, resource)
		}
		allowed = t.c.caller.May(rights.Create, resource)
	}
	return allowed, nil
}

func (t Table[E]) save(ctx context.Context, s *step[E], o ChangeOptions) (E, error) {
	clustered := t.c.Clustered()
	if class := errdefs.ClassOf(s.err); clustered && (class == errdefs.Unavailable || class == errdefs.DeadlineExceeded) {
		return nil, s.err // not even a slave answers: to wait for a master would only hold up the answer
	}
	c, err := s.broker.Config()
	if err != nil {
		return nil, err
	}
	if s.done { // The earlier call may have ended unconfirmed. This update changes nothing, and waits again.
		return t.of(c).Update(ctx, s.before, []string{"attributes"}, false, config.Condition{Etag: s.before.GetEtag()})
	}
	if o.Etag != 0 && s.before != nil { // The entry must still be the one that was checked.
		o.Etag = s.before.GetEtag()
	}
	if !s.create && o.keepsAttributes() {
		return updateAttribute(ctx, t.of(c), s, o)
	}
	if !s.create {
		return t.of(c).Update(ctx, s.entry, s.fields, o.Create, config.Condition{Etag: o.Etag, Force: o.Force})
	}
	if s.copied && !proto.Equal(t.made(s.entry), s.entry) { // Create would replace 0 queues with the default.
		return t.of(c).Update(ctx, s.entry, []string{"*"}, true, config.Condition{})
	}
	e, err := t.of(c).Create(ctx, s.entry, nil)
	if clustered && errdefs.ClassOf(err) == errdefs.AlreadyExists {
		if e, err = t.of(c).Get(ctx, s.entry.GetName()); err == nil && !t.same(e, s.entry) {
			return nil, ErrExistsOtherwise.WithMsg("%s exists with other settings", entryTitle(e))
		}
	}
	if errdefs.ClassOf(err) == errdefs.NotFound { // The read has met a slave that lags, or has followed a deletion.
		return nil, config.ErrOutcomeUnknown.WithMsg("%s existed, but could not be read", entryTitle(s.entry)).Wrap(err)
	}
	return e, err
}

// same reports whether a node has what it would make of a new entry.
func (t Table[E]) same(have, want E) bool {
	a, b := t.made(have), t.made(want)
	if g, ok := any(a).(*config.Group); ok { // the node writes the policy in its own way
		other, _ := any(b).(*config.Group)
		if sameJSON(g.GetRetryPolicyJson(), other.GetRetryPolicyJson()) {
			g.RetryPolicyJson = other.GetRetryPolicyJson()
		}
	}
	for _, e := range []protoreflect.Message{a.ProtoReflect(), b.ProtoReflect()} {
		for _, output := range outputFields {
			if f := e.Descriptor().Fields().ByName(output); f != nil {
				e.Clear(f)
			}
		}
	}
	return proto.Equal(a, b)
}

func sameJSON(a, b string) bool {
	var x, y any
	return json.Unmarshal([]byte(a), &x) == nil && json.Unmarshal([]byte(b), &y) == nil && reflect.DeepEqual(x, y)
}

// Delete removes an entry, and returns the broker groups that had it. One that lacks it fails only if no other has it.
// Consumer groups are moved past the messages of a deleted topic. A consumer group needs no entry if it has offsets.
func (t Table[E]) Delete(ctx context.Context, name string, o ChangeOptions) ([]string, error) {
	if err := t.c.Layout().mixed; err != nil {
		return nil, err
	}
	etags, err := t.etagsToDelete(ctx, name, o.Etag)
	if err != nil {
		return nil, err
	}
	done, err := whereFound(Each(ctx, t.c, func(ctx context.Context, b *Broker) (bool, error) {
		o := o
		o.Etag = cmp.Or(etags[b.Name], o.Etag)
		c, err := b.Config()
		if err == nil && t.c.Clustered() { // A read fails at once where no node answers.
			if _, err = t.of(c).Get(ctx, name); errdefs.ClassOf(err) == errdefs.NotFound {
				err = b.checkAbsence(ctx, c, err)
			}
		}
		if err != nil {
			return false, err
		}
		return true, t.remove(ctx, b, c, name, o)
	}))
	var names []string
	for _, d := range done {
		names = append(names, d.Broker)
	}
	return names, err
}

// madeTopic fills in the defaults that the proto names.
func madeTopic(t *config.Topic) *config.Topic {
	return merged(&config.Topic{
		ReadQueues: 16, WriteQueues: 16, Perm: new(int32(permRead | permWrite)),
		FilterType: configsyncv1.TopicFilterType_TOPIC_FILTER_TYPE_SINGLE_TAG,
	}, t, nil)
}

// madeGroup fills in the defaults that the proto names.
func madeGroup(g *config.Group) *config.Group {
	return merged(&config.Group{
		ConsumeEnable: new(true), ConsumeFromMinEnable: new(true), ConsumeBroadcastEnable: new(true),
		NotifyConsumerIdsChangedEnable: new(true), RetryQueues: new(int32(1)), RetryMaxTimes: new(int32(16)),
		WhichBrokerWhenConsumeSlowly: new(int64(1)), ConsumeTimeoutMinutes: new(int32(15)),
		RetryPolicyJson: `{"type":"CUSTOMIZED"}`,
	}, g, nil)
}

// OffsetReset is what a reset has set in one broker group, or would set.
type OffsetReset struct {
	Offsets []*config.ResetOffset
	// Lacking are the nodes that have not saved it: it is lost if one of them becomes master before it has.
	Lacking []string
}

// Reset sets the offsets of a consumer group in a topic. A broker group without queues of the topic fails only if no
// other has any. A request that names a queue or an offset concerns one broker group: else it is ErrSeveralBrokers.
func (c *Cluster) Reset(ctx context.Context, req *config.ResetRequest) ([]In[OffsetReset], error) {
	if err := c.Layout().mixed; err != nil {
		return nil, err
	}
	if _, byNumber := req.GetTo().(*configsyncv1.ResetRequest_Offset); byNumber || req.QueueId != nil {
		if _, err := c.Broker(""); err != nil {
			return nil, err
		}
	}
	return whereFound(Each(ctx, c, withConfig(func(ctx context.Context, tables *config.Client) (OffsetReset, error) {
		if c.Clustered() { // as in Delete
			if _, err := tables.Offsets().Query(ctx, req.GetGroup(), req.GetTopic()); err != nil {
				return OffsetReset{}, err
			}
		}
		offsets, lacking, err := tables.Offsets().ResetWithPeers(ctx, req)
		return OffsetReset{offsets, lacking}, err
	})))
}
