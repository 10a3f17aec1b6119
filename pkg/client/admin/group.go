package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/nearest"
	"github.com/tandemlog/tandem/pkg/rights"
)

// ErrNoSuchGroup says that no broker group has settings, members, offsets or dead letters of a consumer group.
var ErrNoSuchGroup = errdefs.New(errdefs.NotFound, "NO_SUCH_GROUP", "there is no such consumer group")

// GroupDescription is where a consumer group stands in all broker groups, and what holds it up.
type GroupDescription struct {
	Group string    `json:"group"`
	At    time.Time `json:"at"`
	// Members are the first 1,000 of each broker group, by client id. Classic consumers with the same client id are
	// listed each, by address.
	Members     []GroupMember `json:"members"`
	MemberCount int           `json:"memberCount"`
	// Queues lists the queues of the group's topics and retry topics, by topic, broker group and queue.
	Queues []GroupQueue `json:"queues"`
	// Lite is set for a lite group. Its lag is a part of Lag.
	Lite *LiteLag `json:"lite,omitempty"`
	Lag  int64    `json:"lag"`
	// WaitingRetries is the part of Lag that classic consumers have failed on, and that waits for its delay.
	WaitingRetries int64 `json:"waitingRetries"`
	// Oldest is when the oldest message of the lag was stored; zero without lag.
	Oldest time.Time `json:"oldest,omitzero"`
	// Filtered counts what the filters of sharing members have dropped. Classic consumers' filters are not counted.
	Filtered int64 `json:"filtered"`
	// Removed counts what retention has removed before the group finished it.
	Removed int64 `json:"removed"`
	// DeadLetters are those that wait, Resent the others.
	DeadLetters int64 `json:"deadLetters"`
	Resent      int64 `json:"resent"`
	// ArchivedDeadLetters are older dead letters that only the archive has.
	ArchivedDeadLetters int64 `json:"archivedDeadLetters,omitempty"`
	// Findings are the diagnosis, the gravest first. A group that works has none but notices.
	Findings []Finding `json:"findings"`
}

// LagAge returns how long the oldest message of the lag has been waiting.
func (d *GroupDescription) LagAge() time.Duration { return age(d.At, d.Oldest) }

func age(now, of time.Time) time.Duration {
	if of.IsZero() {
		return 0
	}
	return max(0, now.Sub(of))
}

// earlier returns the earlier one of two times; zero is none.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

func timeOf(t *timestamppb.Timestamp) time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.AsTime()
}

// GroupMember is a consumer.
type GroupMember struct {
	ClientID string `json:"clientId"`
	// Protocol is "Go", "gRPC" or "classic"; empty before its first heartbeat.
	Protocol string    `json:"protocol"`
	Address  string    `json:"address,omitempty"`
	LastCall time.Time `json:"lastCall"`
	// Holds counts its unacknowledged messages. It is 0 for a classic consumer, which does not report them.
	Holds         int            `json:"holds"`
	Subscriptions []Subscription `json:"subscriptions"`
	// LiteTopics counts the lite topics that it has subscribed to.
	LiteTopics int `json:"liteTopics,omitempty"`
}

// Subscription is a topic that a member reads, and its filter.
type Subscription struct {
	Topic  string `json:"topic"`
	Filter string `json:"filter"`
}

// GroupQueue is where a consumer group stands in a queue, or in a lite topic.
type GroupQueue struct {
	Broker  string `json:"broker"`
	Topic   string `json:"topic"`
	QueueID int32  `json:"queueId"`
	Lag     int64  `json:"lag"`
	// LiteTopic is set where the queue is a lite topic of Topic. Subscribers then counts the members that get it.
	LiteTopic   string `json:"liteTopic,omitempty"`
	Subscribers int32  `json:"subscribers,omitempty"`
	// InFlight is the part of Lag that was handed out. It is -1 where classic consumers have lag, as only their proxies
	// know the number; `mqadmin consumerProgress` shows it.
	InFlight int32 `json:"inFlight"`
	// WaitingRetries is the part of Lag that is not in the queue yet: retries that wait for their delay.
	WaitingRetries int64 `json:"waitingRetries,omitempty"`
	// Ordered says that later messages wait for the oldest one.
	Ordered bool `json:"ordered"`
	// Hidden says that the topic's settings keep consumers from the queue.
	Hidden bool `json:"hidden,omitempty"`
	// Oldest is the first unfinished message; nil without lag.
	Oldest *Unfinished `json:"oldest,omitempty"`
	// MostFailed is the unfinished message with the most failures, if that is another one.
	MostFailed *Unfinished `json:"mostFailed,omitempty"`
	// Stalled is since when Oldest has been the oldest while a member worked on the queue; zero: not known to be.
	Stalled time.Time `json:"stalledSince,omitzero"`

	locked bool // by a classic consumer
}

// queued returns the part of the lag that consumers could get now.
func (q *GroupQueue) queued() int64 { return q.Lag - q.WaitingRetries }

// Unfinished is a message that a consumer group has left.
type Unfinished struct {
	ID string `json:"id"`
	// QueueOffset is -1 for a retry that waits for its delay.
	QueueOffset int64     `json:"queueOffset"`
	Stored      time.Time `json:"stored,omitzero"`
	Progress
}

// DescribeGroup asks all broker groups about a consumer group, and says why it is stuck if it is. With a *PartialError
// the description covers the broker groups that have answered; it is nil if none has answered.
func (c *Cluster) DescribeGroup(ctx context.Context, group string) (*GroupDescription, error) {
	if err := checkGroup(group); err != nil {
		return nil, err
	}
	// The coordinators are asked first, so that the lag is not older than what they report as unfinished.
	scan := c.newLagScan(LagFilter{Group: group})
	begun := scanStep(ctx, scan, scan.chosen, func(ctx context.Context, b *Broker) (*groupPart, error) {
		return c.beginGroupPart(ctx, b, group)
	})
	parts, err := eachWithLag(ctx, scan, func(ctx context.Context, b *Broker, lags []*config.Lag) (*groupPart, error) {
		return begun[b.Name], begun[b.Name].complete(ctx, b, lags)
	})
	if len(parts) == 0 {
		return nil, err
	}
	if err == nil && !slices.ContainsFunc(parts, func(p In[*groupPart]) bool { return p.Value.known() }) {
		return nil, c.noSuchGroup(ctx, group)
	}
	d := &GroupDescription{Group: group, At: time.Now(), Members: []GroupMember{}, Queues: []GroupQueue{}}
	for _, p := range parts {
		d.add(p.Value)
	}
	d.MemberCount = max(d.MemberCount, len(d.Members))
	slices.SortStableFunc(d.Queues, func(a, b GroupQueue) int { return cmp.Compare(a.Topic, b.Topic) })
	d.Findings = examineGroup(d, parts)
	return d, c.withFailedOthers(scan, err)
}

// Membership is who consumes in a consumer group.
type Membership struct {
	// Members and Count are as in GroupDescription.
	Members []GroupMember
	Count   int
	// Reports are the answers of the broker groups' coordinators.
	Reports []In[*configsyncv1.DescribeGroupResponse]
}

// Members asks all broker groups for the members of a consumer group. With a *PartialError the result covers the broker
// groups that have answered.
func (c *Cluster) Members(ctx context.Context, group string) (Membership, error) {
	parts, err := Each(ctx, c, func(ctx context.Context, b *Broker) (*groupPart, error) {
		return c.beginGroupPart(ctx, b, group)
	})
	var d GroupDescription
	var reports []In[*configsyncv1.DescribeGroupResponse]
	for _, p := range parts {
		d.add(p.Value)
		reports = append(reports, In[*configsyncv1.DescribeGroupResponse]{p.Broker, p.Value.Description})
	}
	return Membership{d.Members, max(d.MemberCount, len(d.Members)), reports}, err
}

// CheckGroup returns ErrNoSuchGroup for a consumer group that no broker group knows, and else nil.
func (c *Cluster) CheckGroup(ctx context.Context, group string) error {
	if _, err := c.DescribeGroup(ctx, group); errors.Is(err, ErrNoSuchGroup) {
		return err
	}
	return nil
}

func (c *Cluster) noSuchGroup(ctx context.Context, group string) error {
	var names []string
	groups, _ := c.Groups(ctx, "") // only for a hint
	for _, g := range groups {
		names = append(names, g.Value.GetName())
	}
	offsets, _ := c.Offsets(ctx, "", "") // likewise
	for _, o := range offsets {
		names = append(names, o.Value.GetGroup())
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !c.caller.May(authz.See, rights.Group(name)) })
	slices.Sort(names)
	e := ErrNoSuchGroup.WithMsg("the consumer group %s has no settings, members, offsets or dead letters", group)
	if near := nearest.To(group, slices.Compact(names)); near != "" {
		return e.WithRemedy("did you mean %q?", near)
	}
	return e.WithRemedy("`tandemctl group list` and `tandemctl offset lag` show the groups")
}

func (d *GroupDescription) add(p *groupPart) {
	d.Queues, d.Removed = append(d.Queues, p.queues...), d.Removed+p.removed
	for _, q := range p.queues {
		d.Lag, d.WaitingRetries = d.Lag+q.Lag, d.WaitingRetries+q.WaitingRetries
		if q.Oldest != nil {
			d.Oldest = earlier(d.Oldest, q.Oldest.Stored)
		}
	}
	d.addLite(p)
	d.Oldest = earlier(d.Oldest, timeOf(p.retries.GetOldestStored()))
	for _, t := range p.GetTallies() {
		d.Filtered += t.GetFiltered()
	}
	for _, q := range p.dead {
		d.DeadLetters, d.Resent = d.DeadLetters+q.GetWaiting(), d.Resent+q.GetEnd()-q.GetBegin()-q.GetWaiting()
		d.ArchivedDeadLetters += q.GetArchived()
	}
	d.MemberCount = max(d.MemberCount, int(p.GetMemberCount()))
	listed := map[string]int{}
	for _, m := range p.GetMembers() {
		d.addMember(m, p.at, listed[m.GetClientId()])
		listed[m.GetClientId()]++
	}
}

// addMember joins what the broker groups know of a member. nth counts the members with its id that the same broker
// group has listed before. Addresses do not tell members apart: a client can have another one in each broker group.
func (d *GroupDescription) addMember(m *configsyncv1.GroupMember, at time.Time, nth int) {
	i, _ := slices.BinarySearchFunc(d.Members, m.GetClientId(), func(x GroupMember, id string) int {
		return strings.Compare(x.ClientID, id)
	})
	i += nth
	if i == len(d.Members) || d.Members[i].ClientID != m.GetClientId() {
		d.Members = slices.Insert(d.Members, i, GroupMember{ClientID: m.GetClientId(), Subscriptions: []Subscription{}})
	}
	x := &d.Members[i]
	x.Address, x.Holds = cmp.Or(x.Address, m.GetAddress()), x.Holds+int(m.GetInFlight())
	x.LiteTopics = max(x.LiteTopics, int(m.GetLiteTopicCount())) // each broker group knows all of them
	x.Protocol = cmp.Or(x.Protocol, map[configsyncv1.MemberProtocol]string{
		configsyncv1.MemberProtocol_MEMBER_PROTOCOL_GO:      "Go",
		configsyncv1.MemberProtocol_MEMBER_PROTOCOL_GRPC:    "gRPC",
		configsyncv1.MemberProtocol_MEMBER_PROTOCOL_CLASSIC: classicProtocol,
	}[m.GetProtocol()])
	if last := at.Add(-m.GetSilence().AsDuration()); last.After(x.LastCall) {
		x.LastCall = last
	}
	for _, s := range m.GetSubscriptions() {
		if sub := (Subscription{s.GetTopic(), cmp.Or(s.GetFilter(), "*")}); !slices.Contains(x.Subscriptions, sub) {
			x.Subscriptions = append(x.Subscriptions, sub)
		}
	}
}

const classicProtocol = "classic"
