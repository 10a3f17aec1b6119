package config

import (
	"context"
	"slices"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/share"
	"github.com/tandemlog/tandem/pkg/client/internal/sharedcall"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// Topics are the table of topics. All methods may be called concurrently. A topic's ReadQueues are those that were
// asked for; see ServedQueues.
type Topics struct {
	routes[configsyncv1.TopicServiceClient]
	client *Client
}

// topicLookups are the calls that concurrent lookups share.
type topicLookups = sharedcall.Calls[string, *configsyncv1.GetTopicResponse]

// Topics returns the table of topics.
func (c *Client) Topics() *Topics {
	return &Topics{newRoutes(c, configsyncv1.NewTopicServiceClient), c}
}

// Condition is what must hold for a change; the zero value is nothing.
type Condition struct {
	// Etag that the entry must have; 0: any.
	Etag uint64
	// Version that the table must have; nil: any.
	Version *Version
	// Force changes the queues of a FIFO topic although that can break the order of its messages.
	Force bool
}

// ServedQueues returns how many queues of a topic consumers read. These are more than its ReadQueues while queues beyond
// those have unread messages.
func ServedQueues(t *Topic) int32 { return max(t.GetReadQueues(), t.GetDrain().GetServedQueues()) }

// withWantedQueues gives a node's answer, which may be nil, the read queues that were asked for.
func withWantedQueues(t *Topic) *Topic {
	if t.GetDrain() != nil {
		t.ReadQueues = t.GetDrain().GetWantedQueues()
	}
	return t
}

// eachWithWantedQueues returns f for the answers of a node.
func eachWithWantedQueues(f func(*Topic) error) func(*Topic) error {
	return func(t *Topic) error { return f(withWantedQueues(t)) }
}

// Create adds a topic; ifVersion is the version that the table must have, nil: any.
func (t *Topics) Create(ctx context.Context, topic *Topic, ifVersion *Version) (*Topic, error) {
	resp, err := t.once.CreateTopic(ctx, &configsyncv1.CreateTopicRequest{
		Topic: topic, IfTableVersion: ifVersion, Creator: configsyncv1.Creator_CREATOR_OPERATOR,
	})
	if isConfirmedByRepeat(err, reasonExists) {
		return t.Get(ctx, topic.GetName())
	}
	return resp.GetTopic(), err
}

// CreateForClient adds a topic that a client needs. It waits for no slave, so a failover may undo the creation.
func (t *Topics) CreateForClient(ctx context.Context, topic *Topic) (*Topic, error) {
	resp, err := t.once.CreateTopic(ctx,
		&configsyncv1.CreateTopicRequest{Topic: topic, Creator: configsyncv1.Creator_CREATOR_CLIENT})
	return resp.GetTopic(), err
}

// Update changes the named fields of a topic, or those that are set where none is named. allowMissing creates it where there is none.
func (t *Topics) Update(ctx context.Context, topic *Topic, fields []string, allowMissing bool, c Condition) (*Topic, error) {
	req := &configsyncv1.UpdateTopicRequest{
		Topic: topic, AllowMissing: allowMissing, IfEtag: c.Etag, IfTableVersion: c.Version, Force: c.Force,
	}
	if len(fields) > 0 {
		req.UpdateMask = &fieldmaskpb.FieldMask{Paths: fields}
	}
	resp, err := t.once.UpdateTopic(ctx, req)
	return withWantedQueues(resp.GetTopic()), err
}

// CheckOrder fails with FIFO_HAS_LAG if the message groups of a topic cannot move to other queues now, as far as this
// broker group can tell. Update checks that by itself, so it is for changes in other broker groups.
func (t *Topics) CheckOrder(ctx context.Context, name string) error {
	_, err := t.once.CheckOrder(ctx, &configsyncv1.CheckOrderRequest{Name: name})
	if errdefs.ClassOf(err) == errdefs.Unimplemented { // The node has not been upgraded yet.
		return nil
	}
	return err
}

// Delete removes a topic.
func (t *Topics) Delete(ctx context.Context, name string, c Condition) error {
	_, err := t.once.DeleteTopic(ctx,
		&configsyncv1.DeleteTopicRequest{Name: name, IfEtag: c.Etag, IfTableVersion: c.Version})
	if isConfirmedByRepeat(err, reasonMissing) {
		return nil
	}
	return err
}

// Get returns a topic.
func (t *Topics) Get(ctx context.Context, name string) (*Topic, error) {
	resp, err := t.read.GetTopic(ctx, &configsyncv1.GetTopicRequest{Name: name})
	return withWantedQueues(resp.GetTopic()), err
}

// Found is the answer to a Lookup.
type Found struct {
	// Topic and Version, the table's, are nil if the table has no such topic.
	Topic   *Topic
	Version *Version
	// Copy says that no master has answered. Stale says that the node which has answered may have missed changes.
	Copy, Stale bool
}

// Lookup is Get for a caller that must know how far it can trust the answer. A missing topic is no error.
// Concurrent lookups automatically share a call.
func (t *Topics) Lookup(ctx context.Context, name string) (Found, error) {
	resp, err := t.getInSharedCall(ctx, name)
	source := resp.GetSource()
	if e := errdefs.As(err); e != nil && e.Class == errdefs.NotFound {
		source, err = configsyncv1.TableSource(configsyncv1.TableSource_value[e.Meta["source"]]), nil
	}
	stale := source == configsyncv1.TableSource_TABLE_SOURCE_STALE_COPY
	return Found{
		Topic: withWantedQueues(resp.GetTopic()), Version: resp.GetTableVersion(),
		Copy: stale || source == configsyncv1.TableSource_TABLE_SOURCE_COPY, Stale: stale,
	}, err
}

func (t *Topics) getInSharedCall(ctx context.Context, name string) (*configsyncv1.GetTopicResponse, error) {
	req := &configsyncv1.GetTopicRequest{Name: name}
	if !share.MayShare(ctx) || !utf8.ValidString(name) || len(name) > longestSharedName { // A bad name fails its call.
		return t.read.GetTopic(ctx, req)
	}
	ctx, cancel := t.client.bounded(ctx)
	defer cancel()
	call, shared := t.client.lookups.Join(ctx, name)
	if shared.GetSource() != configsyncv1.TableSource_TABLE_SOURCE_UNSPECIFIED {
		return shared, nil
	}
	if call == nil {
		return t.read.GetTopic(ctx, req)
	}
	req.FurtherNames = call.Further
	resp, err := t.read.GetTopic(ctx, req)
	call.Answer(resp.GetFurther())
	return resp, err
}

// longestSharedName is the length of the longest name that a topic can have, bytes.
const longestSharedName = 255

// List calls f with each topic whose name begins with prefix and sorts after a given name, by name, until f returns an
// error. It reads page by page: what changes meanwhile may be seen or not.
func (t *Topics) List(ctx context.Context, prefix, after string, f func(*Topic) error) error {
	return pages(func(token string) ([]*Topic, string, error) {
		resp, err := t.read.ListTopics(ctx,
			&configsyncv1.ListTopicsRequest{Prefix: prefix, StartAfter: after, PageToken: token})
		return namedAfter(after, resp.GetTopics()), resp.GetNextPageToken(), err
	}, eachWithWantedQueues(f))
}

// ListOrdered is List for what the routes of ordered topics depend on: the topics that are Ordered or have notes of
// NoteElsewhere, and the mark of Wipes.
func (t *Topics) ListOrdered(ctx context.Context, f func(*Topic) error) error {
	return pages(func(token string) ([]*Topic, string, error) {
		resp, err := t.read.ListTopics(ctx, &configsyncv1.ListTopicsRequest{OnlyOrdered: true, PageToken: token})
		return resp.GetTopics(), resp.GetNextPageToken(), err
	}, eachWithWantedQueues(f))
}

// Version returns the version of the table.
func (t *Topics) Version(ctx context.Context) (*Version, error) {
	const ofNoTopic = " " // Proxies ask each second, and an ordered topic names all broker groups.
	resp, err := t.read.ListTopics(ctx, &configsyncv1.ListTopicsRequest{Prefix: ofNoTopic, PageSize: 1})
	return resp.GetTableVersion(), err
}

// Ordered reports whether a topic, which may be nil, has `order`, or the type FIFO or LITE.
func Ordered(t *Topic) bool {
	kind := rocketmq.TopicType(t.GetAttributes())
	return t.GetOrder() || kind == rocketmq.TypeFIFO || kind == rocketmq.TypeLite
}

// NoteElsewhere saves with a topic what the other broker groups have of it, so that proxies know its whole route while
// one of them is down. byBroker has its entry in each group that has answered, nil where that lacks it, and own names
// the group of t. Nothing is sent if the entry has these notes, or needs none as the topic has never been ordered.
func (t *Topics) NoteElsewhere(ctx context.Context, own string, byBroker map[string]*Topic) error {
	have := byBroker[own]
	needed := len(have.GetElsewhere()) > 0
	req := &configsyncv1.NoteElsewhereRequest{Name: have.GetName()}
	for broker, e := range byBroker {
		note := &Elsewhere{
			Broker: broker, ReadQueues: e.GetReadQueues(), WriteQueues: e.GetWriteQueues(), Perm: e.GetPerm(),
			Ordered: Ordered(e), DisplacedLiteTopics: NotesDisplaced(have, broker),
		}
		same := func(n *Elsewhere) bool { return proto.Equal(n, note) }
		needed = needed || note.GetOrdered()
		if broker != own && !slices.ContainsFunc(have.GetElsewhere(), same) {
			req.Elsewhere = append(req.Elsewhere, note)
		}
	}
	if have == nil || !needed || len(req.GetElsewhere()) == 0 {
		return nil
	}
	_, err := t.again.NoteElsewhere(ctx, req)
	return err
}

// Wipes reports whether an entry, which may be nil, is the mark that mqadmin's wipeWritePerm leaves in a table. A topic
// of that name which a put has created is none.
func Wipes(t *Topic) bool { return t.GetName() == rocketmq.TopicWiped && t.GetPerm() == 0 }

// NoteDisplaced saves in a parent topic's note on another broker group whether that group has lite topics whose hash
// leads elsewhere. Proxies call it.
func (t *Topics) NoteDisplaced(ctx context.Context, parent, broker string, displaced bool) error {
	_, err := t.again.NoteElsewhere(ctx,
		&configsyncv1.NoteElsewhereRequest{Name: parent, DisplacedLiteTopics: map[string]bool{broker: displaced}})
	return err
}

// NotesDisplaced returns what NoteDisplaced has saved with a parent topic about a broker group.
func NotesDisplaced(parent *Topic, broker string) bool {
	return slices.ContainsFunc(parent.GetElsewhere(), func(n *Elsewhere) bool {
		return n.GetBroker() == broker && n.GetDisplacedLiteTopics()
	})
}
