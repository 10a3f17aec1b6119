package grpcv2

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"
	"unicode"

	"google.golang.org/protobuf/types/known/durationpb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// RocketMQ's limits.
const (
	maxMessageGroup  = 63
	maxProperties    = 128
	maxPropertyBytes = 16 << 10
	maxInvisible     = 12 * time.Hour
	maxRecovery      = time.Hour
)

// maxEntries bounds the memory that the entries of an acknowledgement, or the topics of a client, take.
const maxEntries = 1 << 16

// maxRecordText bounds all that becomes properties of a record. It leaves room for the names of the system properties,
// and for a checksum. RocketMQ's proxy adds more than that.
const maxRecordText = record.MaxProperties - 100

func subscriptionOf(group, topic *v2.Resource) (core.Subscription, error) {
	sub := core.Subscription{Group: group.GetName(), Topic: topic.GetName()}
	return sub, sub.Check()
}

func checkInvisible(d *durationpb.Duration, least time.Duration) error {
	t, fault := d.AsDuration(), "small"
	switch {
	case t > maxInvisible:
		fault = "large"
	case t >= least:
		return nil
	}
	// Applications look for RocketMQ's words.
	return refuse(v2.Code_ILLEGAL_INVISIBLE_TIME,
		"the invisibleTime is too %s: %v; use %v to %v", fault, t, least, maxInvisible)
}

func hasControl(s string) bool { return strings.ContainsFunc(s, unicode.IsControl) }

// hasSeparator reports whether a text would break the properties of a record.
func hasSeparator(s string) bool { return strings.ContainsAny(s, "\x01\x02") }

// blank reports whether a text has only white space. As in Java, a space that does not break a line is none.
func blank(s string) bool {
	return strings.TrimSpace(s) == "" && !strings.ContainsAny(s, "\u00a0\u2007\u202f")
}

// checkText checks a text that may be left empty.
func checkText(code v2.Code, what, text string) error {
	if text != "" && blank(text) || hasControl(text) {
		return refuse(code, "the %s %.64q is blank or has a control character; use printable text", what, text)
	}
	return nil
}

// checkMessage checks all of a message but its topic and its type.
func (s *Server) checkMessage(ctx context.Context, m *v2.Message) error {
	sys := m.GetSystemProperties()
	switch size := len(m.GetBody()); {
	case size == 0:
		return refuse(v2.Code_MESSAGE_BODY_EMPTY, "the body is empty; send at least one byte")
	case size > s.o.MaxBody:
		return s.tooLarge(size)
	}
	if at := sys.GetDeliveryTimestamp(); at != nil && (!at.IsValid() || s.isTooFarAhead(ctx, at.AsTime())) {
		return refuse(v2.Code_ILLEGAL_DELIVERY_TIME, "the delivery time %s is invalid or more than %v ahead; "+
			"use an earlier one, or raise maxDelayTime of the proxy", at.AsTime().Format(time.RFC3339), s.o.MaxDelay)
	}
	if d := sys.GetOrphanedTransactionRecoveryDuration().AsDuration(); d.Truncate(time.Second) > maxRecovery &&
		sys.GetMessageType() == v2.MessageType_TRANSACTION {
		return refuse(v2.Code_BAD_REQUEST, "the transaction recovery time is %v; use 0s to %v", d, maxRecovery)
	}
	return cmp.Or(checkSystemProperties(sys), checkUserProperties(m))
}

// isTooFarAhead reports whether a delivery time is beyond the limit, by the proxy's clock and by the master's.
func (s *Server) isTooFarAhead(ctx context.Context, at time.Time) bool {
	return time.Until(at) > s.o.MaxDelay && at.Sub(s.core.MasterTime(ctx)) > s.o.MaxDelay
}

func (s *Server) tooLarge(size int) error {
	return refuse(v2.Code_MESSAGE_BODY_TOO_LARGE, "a body or batch of %d bytes exceeds the threshold of %d; "+
		"send less, or raise maxMessageSize of the proxy and the storages", size, s.o.MaxBody)
}

func checkSystemProperties(sys *v2.SystemProperties) error {
	id, tag, group := sys.GetMessageId(), sys.GetTag(), sys.GetMessageGroup()
	switch {
	case strings.Contains(tag, "|"):
		return refuse(v2.Code_ILLEGAL_MESSAGE_TAG, "the tag %.64q has |, which separates tags in filters; remove it", tag)
	case len(group) > maxMessageGroup:
		return refuse(v2.Code_ILLEGAL_MESSAGE_GROUP,
			"the message group has %d bytes; use %d at most", len(group), maxMessageGroup)
	case blank(id) || hasSeparator(id):
		return refuse(v2.Code_ILLEGAL_MESSAGE_ID,
			"the message id %.64q is blank or has the byte 01 or 02; use printable text", id)
	case hasSeparator(sys.GetBornHost()) || hasSeparator(sys.GetTraceContext()):
		return refuse(v2.Code_BAD_REQUEST, "the born host or the trace context has the byte 01 or 02; remove it")
	case sys.GetPriority() < 0:
		return refuse(v2.Code_BAD_REQUEST, "the priority %d is negative; use 0 or more", sys.GetPriority())
	}
	if name := sys.GetLiteTopic(); name != "" {
		if err := rocketmq.CheckLiteTopic(name); err != nil {
			return err
		}
	}
	return cmp.Or(checkText(v2.Code_ILLEGAL_MESSAGE_TAG, "tag", tag),
		checkText(v2.Code_ILLEGAL_MESSAGE_GROUP, "message group", group))
}

func checkUserProperties(m *v2.Message) error {
	sys := m.GetSystemProperties()
	size := len(sys.GetTag())
	for _, key := range sys.GetKeys() {
		if err := checkText(v2.Code_ILLEGAL_MESSAGE_KEY, "key", key); err != nil {
			return err
		}
		size += len(key)
	}
	for name, value := range m.GetUserProperties() {
		switch size += len(name) + len(value); {
		case reserved(name):
			return refuse(v2.Code_ILLEGAL_MESSAGE_PROPERTY_KEY, "the property %.64s is reserved; use another name", name)
		case hasControl(name) || hasControl(value):
			return refuse(v2.Code_ILLEGAL_MESSAGE_PROPERTY_KEY,
				"the property %.64q has a control character in its name or value; use printable text", name)
		}
	}
	if n := len(m.GetUserProperties()); n > maxProperties || size > maxPropertyBytes {
		return refuse(v2.Code_MESSAGE_PROPERTIES_TOO_LARGE, "%d properties have %d bytes with tag and keys; "+
			"use %d and %d bytes at most, and move the rest to the body", n, size, maxProperties, maxPropertyBytes)
	}
	// A separator follows each key, each name and each value.
	size += len(sys.GetKeys()) + 2*len(m.GetUserProperties())
	size += len(sys.GetMessageId()) + len(sys.GetBornHost()) + len(sys.GetTraceContext()) + len(sys.GetMessageGroup())
	if size > maxRecordText {
		return refuse(v2.Code_MESSAGE_PROPERTIES_TOO_LARGE, "properties, keys, message id, born host and trace context "+
			"take %d bytes; use %d at most, and move the rest to the body", size, maxRecordText)
	}
	return nil
}

// typeOf derives the type of a message from its properties, as RocketMQ does. A message group beside a delivery time or
// a transaction only chooses the queue. RocketMQ would silently ignore a priority beside any of these.
func typeOf(sys *v2.SystemProperties) (v2.MessageType, error) {
	kind, beside := v2.MessageType_NORMAL, ""
	switch {
	case sys.GetMessageType() > v2.MessageType_PRIORITY:
		return 0, refuse(v2.Code_UNSUPPORTED, "the message type %d is not known; "+
			"use NORMAL, FIFO, DELAY, TRANSACTION, PRIORITY or LITE", sys.GetMessageType())
	case sys.GetMessageType() == v2.MessageType_TRANSACTION:
		kind, beside = v2.MessageType_TRANSACTION, "a transaction"
	case sys.GetDeliveryTimestamp() != nil:
		kind, beside = v2.MessageType_DELAY, "a delivery time"
	case sys.GetMessageGroup() != "":
		kind, beside = v2.MessageType_FIFO, "a message group"
	}
	if sys != nil && sys.Priority != nil { // 0 is a priority
		if beside != "" {
			return 0, errExcludes("a priority", beside)
		}
		kind, beside = v2.MessageType_PRIORITY, "a priority"
	}
	if sys.GetLiteTopic() != "" {
		if beside != "" {
			return 0, errExcludes("a lite topic", beside)
		}
		kind = v2.MessageType_LITE
	}
	return kind, nil
}

func errExcludes(one, other string) error {
	return refuse(v2.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE,
		"the message has %s together with %s; leave one of them out", one, other)
}

// commonTypes are the types that every client knows.
var commonTypes = []v2.MessageType{
	v2.MessageType_NORMAL, v2.MessageType_FIFO, v2.MessageType_DELAY, v2.MessageType_TRANSACTION,
}

// accepted returns the types that the route of a topic lists; none if its own is not served.
func (s *Server) accepted(t route.Topic) []v2.MessageType {
	kinds := slices.Clone(commonTypes)
	switch t.Type {
	case rocketmq.TypePriority:
		kinds = append(kinds, v2.MessageType_PRIORITY)
	case rocketmq.TypeLite:
		kinds = append(kinds, v2.MessageType_LITE)
	}
	return slices.DeleteFunc(kinds, func(k v2.MessageType) bool { return !s.core.Accepts(t, k.String()) })
}
