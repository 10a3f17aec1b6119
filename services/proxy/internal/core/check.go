package core

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// Errors that a protocol may have codes for.
var (
	ErrTopicName     = errdefs.New(errdefs.InvalidArgument, "ILLEGAL_TOPIC", "the topic's name is not allowed")
	ErrGroupName     = errdefs.New(errdefs.InvalidArgument, "ILLEGAL_GROUP", "the group's name is not allowed")
	ErrType          = errdefs.New(errdefs.InvalidArgument, "WRONG_MESSAGE_TYPE", "the topic takes another type")
	ErrForeignHandle = errdefs.New(errdefs.InvalidArgument, "FOREIGN_HANDLE", "the handle is of no broker group")
	ErrNoMessage     = errdefs.New(errdefs.NotFound, "NO_MESSAGE", "no new message")

	errNotReadable = errdefs.New(errdefs.PermissionDenied, "NO_PERMISSION", "the topic may not be read")
	errBusy        = errdefs.New(errdefs.ResourceExhausted, "PROXY_FULL", "the proxy is at a limit")
)

// maxSharingGroup is RocketMQ 5.5's limit for the name of a group, bytes. Classic clients of earlier versions allow
// rocketmq.MaxGroup.
const maxSharingGroup = 120

func checkName(kind *errdefs.Error, what, name string, longest int) error {
	if name == "" || len(name) > longest {
		return kind.WithMsg("the name of the %s has %d bytes; use 1 to %d", what, len(name), longest)
	}
	if at, char := rocketmq.Illegal(name); at >= 0 {
		return kind.WithMsg("the %s %q has illegal characters (%q); use letters, digits and %% | _ -", what, name, char)
	}
	return nil
}

// CheckTopic refuses a name that clients may not use.
func CheckTopic(name string) error {
	longest := rocketmq.MaxTopic
	for _, prefix := range [...]string{rocketmq.RetryPrefix, rocketmq.DeadLetterPrefix} {
		if strings.HasPrefix(name, prefix) { // the name of a group follows
			longest = len(prefix) + rocketmq.MaxGroup
		}
	}
	if err := checkName(ErrTopicName, "topic", name, longest); err != nil {
		return err
	}
	if rocketmq.IsInternalTopic(name) || name == rocketmq.TopicAutoCreate || name == "BenchmarkTest" ||
		name == "RMQ_SYS_TRACE_TOPIC" || name == rocketmq.TopicWiped {
		return ErrTopicName.WithMsg("%s is a system topic; use another name", name)
	}
	return nil
}

// CheckGroup is CheckTopic for a consumer group. It takes the system groups of RocketMQ's programs, such as the
// replicator, but not those whose offsets are the progress of the broker itself.
func CheckGroup(name string) error {
	if rest, system := strings.CutPrefix(name, rocketmq.SystemGroupPrefix); system &&
		(rest == "TRANS" || name == rocketmq.ReviveGroup || strings.HasPrefix(rest, "TANDEM_")) {
		return errSystemGroup(name)
	}
	return checkName(ErrGroupName, "consumer group", name, rocketmq.MaxGroup)
}

// CheckSharingGroup is CheckGroup for gRPC clients, which RocketMQ lets use no system group and only shorter names.
func CheckSharingGroup(name string) error {
	if strings.HasPrefix(name, rocketmq.SystemGroupPrefix) {
		return errSystemGroup(name)
	}
	return checkName(ErrGroupName, "consumer group", name, maxSharingGroup)
}

func errSystemGroup(name string) error {
	return ErrGroupName.WithMsg("%.120q is a system group; use another name", name)
}

// Subscription is a consumer group and a topic that it reads.
type Subscription struct{ Group, Topic string }

// Check checks both names.
func (s Subscription) Check() error { return cmp.Or(CheckTopic(s.Topic), CheckSharingGroup(s.Group)) }

// Accepts reports whether a topic takes messages of a type, such as NORMAL. Only a topic of the type LITE has
// lite topics, even if types are not checked.
func (c *Core) Accepts(t route.Topic, kind string) bool {
	if t.Type == kind || kind == rocketmq.TypeLite {
		return t.Type == kind
	}
	return !c.o.CheckTypes || t.Type == route.Mixed && kind != rocketmq.TypePriority
}

// TopicFor returns a topic that takes messages of a type. It refuses only by the current table, not by the cache.
func (c *Core) TopicFor(ctx context.Context, name, kind string) (route.Topic, error) {
	t, err := c.TopicForSend(ctx, name)
	if err == nil && !c.Accepts(t, kind) {
		t, err = c.TopicForRoute(ctx, name)
	}
	if err != nil || c.Accepts(t, kind) {
		return t, err
	}
	return t, ErrType.WithMsg("the topic takes %s messages, not %s; use another topic, or "+
		"`tandemctl topic update %s --type %[2]s` (MIXED takes all types but PRIORITY and LITE)",
		t.Type, kind, name)
}

// Readable returns a topic with only the shares that may be read, at least one.
func (c *Core) Readable(ctx context.Context, name string) (route.Topic, error) {
	t, err := c.Topic(ctx, name)
	permitted := slices.ContainsFunc(t.QueueDatas, func(s route.QueueData) bool { return s.AdminReadQueues > 0 })
	t.QueueDatas = slices.DeleteFunc(t.QueueDatas, func(s route.QueueData) bool { return s.ReadQueues == 0 })
	if err == nil && len(t.QueueDatas) == 0 && permitted {
		err = route.ErrBrokerPermission.With("topic", name)
	}
	if err == nil && len(t.QueueDatas) == 0 {
		err = errNotReadable.WithRemedy("permit it: `tandemctl topic update %s --perm rw`", name)
	}
	return t, err
}
