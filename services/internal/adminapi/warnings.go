package adminapi

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/nearest"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// The codes of warnings, which warning.proto and settings_warning.proto explain.
const (
	warnNoMembers      = "NO_MEMBERS"
	warnNoAccount      = "NO_SUCH_ACCOUNT"
	warnNoGroup        = "NO_SUCH_GROUP"
	warnNoRule         = "NO_SUCH_RULE"
	warnNoTopic        = "NO_SUCH_TOPIC"
	warnRulesKept      = "RULES_KEPT"
	warnStaleEtag      = "STALE_ETAG"
	warnStartRemoved   = "START_REMOVED"
	warnTimeInFuture   = "TIME_IN_FUTURE"
	warnTopicForbidden = "TOPIC_FORBIDDEN"
	warnUnread         = "UNREAD_MESSAGES"
)

// WarnStillAllowed is the code of the warning that an account may still do what was revoked.
const WarnStillAllowed = "STILL_ALLOWED"

const (
	// warningTime bounds a check that only serves a warning. Its failure is not reported.
	warningTime = 2 * time.Second
	// clockTolerance keeps the present time of a caller whose clock is ahead from counting as the future.
	clockTolerance = 2 * time.Second
	// maxNamedQueues bounds the queues that a warning names.
	maxNamedQueues = 8
)

type warnings = []*adminv1.Warning

func warning(code, field, format string, args ...any) warnings {
	return warnings{{Code: code, Field: field, Message: validText(fmt.Sprintf(format, args...))}}
}

// forWarning returns the context of a check, which leaves most of the caller's time to the call itself.
func forWarning(ctx context.Context) (context.Context, context.CancelFunc) {
	limit := warningTime
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/5)
	}
	return context.WithTimeout(ctx, limit)
}

// absence says that the broker groups of a call lack a topic or a consumer group.
func absence(c *admin.Cluster, kind, name string) string {
	text := fmt.Sprintf("there is no %s %.255q", kind, name)
	if brokers := c.Brokers(); len(brokers) == 1 && c.Clustered() {
		text += " in " + brokers[0].Name
	}
	return text
}

// unknownTopic warns of a topic that no broker group has. Internal topics and light queues exist without settings.
func unknownTopic(ctx context.Context, c *admin.Cluster, field, name string) warnings {
	name = rocketmq.ParentOrSelf(name)
	if name == "" || rocketmq.IsInternalTopic(name) || record.IsLight(name) ||
		!authz.From(ctx).May(authz.See, rights.Topic(name)) {
		return nil
	}
	ctx, cancel := forWarning(ctx)
	defer cancel()
	if _, err := c.TopicTable().Get(ctx, name); errdefs.ClassOf(err) != errdefs.NotFound {
		return nil
	}
	visible, _ := c.Topics(ctx, "") // The list only serves a hint.
	names := converted(visible, func(t admin.In[*config.Topic]) string { return t.Value.GetName() })
	if near := nearest.To(name, slices.Compact(names)); near != "" {
		return warning(warnNoTopic, field, "%s; did you mean %q?", absence(c, "topic", name), near)
	}
	return warning(warnNoTopic, field, "%s; check the name", absence(c, "topic", name))
}

// unknownGroup warns of a consumer group for which DescribeConsumerGroup fails. Its settings, or its lag in a topic,
// show at less cost that it exists.
func unknownGroup(ctx context.Context, c *admin.Cluster, name, topic string) warnings {
	if name == "" {
		return nil
	}
	ctx, cancel := forWarning(ctx)
	defer cancel()
	if _, err := c.GroupTable().Get(ctx, name); errdefs.ClassOf(err) != errdefs.NotFound {
		return nil
	}
	if lag, err := c.Lag(ctx, name, topic); err != nil || len(lag) > 0 {
		return nil
	}
	if e := errdefs.As(c.CheckGroup(ctx, name)); e != nil {
		return warning(warnNoGroup, "group", "%s; %s", absence(c, "consumer group", name), e.Remedy)
	}
	return nil
}

// unknownNames checks the fields group and topic, which may be empty. A change calls it first, because an offset makes
// its consumer group exist.
func unknownNames(ctx context.Context, c *admin.Cluster, group, topic string) warnings {
	ofTopic := make(chan warnings, 1)
	go func() { ofTopic <- unknownTopic(ctx, c, "topic", topic) }() // A silent broker group is waited for only once.
	ofGroup := unknownGroup(ctx, c, group, topic)
	return append(<-ofTopic, ofGroup...)
}

// emptyLagWarnings says why a filter has chosen no rows.
func emptyLagWarnings(ctx context.Context, c *admin.Cluster, f admin.LagFilter) warnings {
	if f.Topic != "" && !authz.From(ctx).SeesIn(f.Group, f.Topic) {
		return warning(warnTopicForbidden, "topic", "the account has no right on this topic, so the list leaves it out")
	}
	return unknownNames(ctx, c, f.Group, f.Topic)
}

// ResetWarnings returns the warnings about a reset that is yet to be made.
func ResetWarnings(ctx context.Context, c *admin.Cluster, req *config.ResetRequest) []*adminv1.Warning {
	var future warnings
	if at := req.GetTime().AsTime(); time.Until(at) > clockTolerance {
		future = warning(warnTimeInFuture, "time", "%s is in the future: the consumer group skips all stored messages, "+
			"and gets those that arrive after the reset", at.Format(time.RFC3339))
	}
	return append(future, unknownNames(ctx, c, req.GetGroup(), req.GetTopic())...)
}

// ReplayWarnings returns the warning that the result of a reset begins later than its request says.
func ReplayWarnings(req *config.ResetRequest, done []admin.In[admin.OffsetReset]) []*adminv1.Warning {
	var queues []string
	for _, d := range done {
		for _, o := range d.Value.Offsets {
			switch {
			case !o.GetStartRemoved():
			case o.GetQueueId() < 0:
				queues = append(queues, "the lite topics in "+d.Broker)
			default:
				queues = append(queues, fmt.Sprintf("%s/%d", d.Broker, o.GetQueueId()))
			}
		}
	}
	switch {
	case len(queues) == 0:
		return nil
	case len(queues) > maxNamedQueues:
		queues = append(queues[:maxNamedQueues], fmt.Sprintf("and %d more", len(queues)-maxNamedQueues))
	}
	if req.GetTime() == nil {
		return warning(warnStartRemoved, "offset", "retention has removed the message at offset %d of %s, "+
			"so the replay begins at the oldest message that is left", req.GetOffset(), strings.Join(queues, ", "))
	}
	return warning(warnStartRemoved, "time", "the replay may be incomplete: retention has removed the oldest messages "+
		"of %s, and none from before %s is left there", strings.Join(queues, ", "),
		req.GetTime().AsTime().Format(time.RFC3339))
}

// ResendWarnings returns the warnings about the result of a resend.
func ResendWarnings(ctx context.Context, c *admin.Cluster, group string, result admin.ResendResult) []*adminv1.Warning {
	if len(result.Brokers) == 0 && len(result.Missing) > 0 {
		return unknownGroup(ctx, c, group, "")
	}
	if result.Total().Sent == 0 {
		return nil
	}
	ctx, cancel := forWarning(ctx)
	defer cancel()
	if members, err := c.Members(ctx, group); err != nil || members.Count > 0 {
		return nil
	}
	return warning(warnNoMembers, "group", "the consumer group %s has no members, so the messages wait for a push or "+
		"simple consumer; consumers that commit offsets by themselves do not get them", group)
}

// unreadWarnings warns of the messages that a deletion would give up. Unlike other checks, it reports its failure,
// because silence would say that nothing is lost.
func unreadWarnings[T any](
	ctx context.Context, field string, of T, describe func(context.Context, T) (string, error),
) (all warnings) {
	ctx, cancel := forWarning(ctx)
	defer cancel()
	unread, err := describe(ctx, of)
	if unread != "" {
		all = warning(warnUnread, field, "%s", unread)
	}
	if err != nil {
		all = append(all, warning(warnUnread, field, "not all unread messages could be counted: %.300s", err)...)
	}
	return all
}

// staleEtag warns where an update has overwritten other settings than its author had read.
func staleEtag[E admin.Entry](sent E, ifEtag uint64, before, after []admin.In[E]) (all []*adminv1.SettingsWarning) {
	if sent.GetEtag() == 0 || sent.GetEtag() == ifEtag {
		return nil
	}
	add := func(broker, text string) {
		all = append(all, &adminv1.SettingsWarning{
			Code: warnStaleEtag, Field: "etag", Broker: broker,
			Message: sent.GetName() + text + "; copy the etag into if_etag to have such an update refused",
		})
	}
	if len(before) == 0 && len(after) > 0 {
		add("", " has an etag, but does not exist, so the update creates it")
	}
	for _, row := range before {
		if row.Value.GetEtag() != sent.GetEtag() {
			add(row.Broker, " has another etag than the request, so the update may undo another change, as `previous` shows")
		}
	}
	return all
}
