package rights

import (
	"iter"
	"net/netip"
	"strings"

	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// A message can lie in another topic than it was sent to: it waits, or is a retry or a dead letter. This file makes
// the rules about its own topic hold there too.

// Message says where a stored message is, and what it is a copy of.
type Message struct {
	// Topic is the one in which it is stored, or for which it waits.
	Topic string
	// Origins are the topics that a retry or a dead letter names as its own; some are empty. In a light queue, the
	// first is the topic of the record.
	Origins [3]string
}

// MessageOf describes a message of a topic by its properties.
func MessageOf(topic string, property func(name string) string) Message {
	m := Message{Topic: topic}
	if IsCopy(topic) {
		m.Origins = [...]string{
			property(rocketmq.PropertyRetryTopic), property(rocketmq.PropertyDeadTopic),
			property(rocketmq.PropertyFirstTopic),
		}
	}
	return m
}

// IsCopy reports whether a topic has retries or dead letters.
func IsCopy(topic string) bool {
	return strings.HasPrefix(topic, rocketmq.RetryPrefix) || strings.HasPrefix(topic, rocketmq.DeadLetterPrefix)
}

// splits yields each way to read the name after "%RETRY%" as group_topic.
func splits(name string) iter.Seq2[string, string] {
	return func(yield func(group, topic string) bool) {
		for i := range len(name) {
			if (name[i] == '_' || name[i] == '+') && !yield(name[:i], name[i+1:]) {
				return
			}
		}
	}
}

// Retried returns the topic whose retries a sharing group has in a stored topic; "" if it has none there.
func Retried(group, stored string) string {
	if name, retry := strings.CutPrefix(stored, rocketmq.RetryPrefix); retry {
		for first, topic := range splits(name) {
			if first == group {
				return topic
			}
		}
	}
	return ""
}

// DecideRead answers whether the caller may get a message by Sub, or in a lookup by Sub or Get. Beyond the right on the
// topic that it is stored in, the topics that it is a copy of must not be Excepted. A retry of a sharing group needs
// the right on its topic, and so does a retry or a dead letter that the caller looks up by Get on the group.
func (id *Identity) DecideRead(from netip.Addr, anyOf Action, m Message) Decision {
	d := id.toRead(from, anyOf, m.Topic)
	if !d.Allowed && !d.Excepted() && anyOf&Get != 0 && id.OwnsDeadLetters(from, m.Topic) {
		return id.byOrigins(from, anyOf, m, d)
	}
	if !d.Allowed || id.super {
		return d
	}
	for _, origin := range m.Origins {
		if origin == "" {
			continue
		}
		if own := id.toRead(from, anyOf, origin); own.Excepted() {
			return own
		}
	}
	name, retry := strings.CutPrefix(m.Topic, rocketmq.RetryPrefix)
	if !retry {
		return d
	}
	origin, classic := m.Origins[0], id.Decide(from, Sub, Group(name))
	named := classic.Allowed && id.grantsByName(plainAddress(from), Group(name))
	shared := false
	for group, topic := range splits(name) {
		if origin != "" && topic != origin {
			continue
		}
		shared = true
		if other := id.Decide(from, Sub, Group(group)); other.Excepted() && !named {
			return other
		}
		if other := id.toRead(from, anyOf, topic); other.Excepted() {
			return other
		}
	}
	switch {
	case origin == "", !shared && named:
		return d
	case !shared: // it is of the group with the whole name
		if looks := id.Decide(from, anyOf, Group(name)); !looks.Allowed {
			return looks
		}
	}
	return id.toRead(from, anyOf, origin)
}

// grantsByName reports whether a rule of either policy allows Sub on exactly this resource. If only the deciding rule
// counted, the revocation of a pattern could uncover such a rule, and allow more.
func (id *Identity) grantsByName(from netip.Addr, on Resource) bool {
	for i := range id.policies {
		if rule := id.policies[i].names[on]; rule != nil && !rule.Deny && rule.holds(from, Sub) {
			return true
		}
	}
	return false
}

// OwnsDeadLetters reports whether a topic has the dead letters of a group on which the caller has Get.
func (id *Identity) OwnsDeadLetters(from netip.Addr, topic string) bool {
	group, dead := strings.CutPrefix(topic, rocketmq.DeadLetterPrefix)
	return dead && id.Decide(from, Get, Group(group)).Allowed && !id.Decide(from, Get, Topic(topic)).Excepted()
}

// byOrigins allows a copy if the caller may read each topic that it names. If it does not name the topic that it was
// first sent to, the answer is d.
func (id *Identity) byOrigins(from netip.Addr, anyOf Action, m Message, d Decision) Decision {
	for _, origin := range m.Origins {
		switch own := id.toRead(from, anyOf, origin); {
		case origin == "":
		case !own.Allowed:
			return own
		case !IsCopy(origin):
			d = own
		}
	}
	return d
}

// toRead is Decide, but Get does not open what a more specific rule denies to Sub.
func (id *Identity) toRead(from netip.Addr, anyOf Action, topic string) Decision {
	on := Topic(rocketmq.ParentOrSelf(topic))
	d := id.Decide(from, anyOf, on)
	if !d.Allowed || anyOf&Sub == 0 || anyOf == Sub || id.super {
		return d
	}
	rule := id.match(plainAddress(from), anyOf, on)
	if rule != nil && rule.Deny && rule.Actions&Sub != 0 && (d.Resource == on || rule.excepts()) {
		return Decision{Action: Sub, Resource: on, Rule: rule}
	}
	return d
}

// Sharing says whether a group may be consuming a topic with leases, so that it reads "%RETRY%group_topic".
type Sharing uint8

// What is known about that.
const (
	NotSharing Sharing = iota // the group or the topic does not exist
	MaybeSharing
	IsSharing
)

// DecidePut answers whether the caller may put a message. For a retry or a dead letter it needs Sub on the topics that
// this names as its own, and the rights of each further group that would get it as a message of another topic.
func (id *Identity) DecidePut(from netip.Addr, m Message, sharing func(group, topic string) Sharing) Decision {
	d := id.Decide(from, Pub, Topic(m.Topic))
	if !d.Allowed || id.super || !IsCopy(m.Topic) {
		return d
	}
	name, retry := strings.CutPrefix(m.Topic, rocketmq.RetryPrefix)
	claimed := m.Origins[:2] // the first topic only takes rights away
	if retry {
		claimed = claimed[:1] // it is delivered as a message of that topic, whichever dead letter it once was
	}
	for _, origin := range claimed {
		if own := id.Decide(from, Sub|Pub, Topic(origin)); origin != "" && !own.Allowed {
			return id.Decide(from, Sub, Topic(origin))
		}
	}
	if !retry {
		return d
	}
	origin := m.Origins[0]
	if origin != "" && !strings.HasSuffix(name, "_"+origin) { // it is for the group with the whole name
		if d = id.Decide(from, Sub, Group(name)); !d.Allowed {
			return d
		}
	}
	for group, topic := range splits(name) {
		for _, on := range [...]Resource{Topic(topic), Group(group)} {
			other := id.Decide(from, Sub, on)
			if other.Allowed {
				continue
			}
			if known := sharing(group, topic); known == IsSharing || known == MaybeSharing && other.Excepted() {
				return other
			}
		}
	}
	return d
}

// Shares reports whether the caller has the rights of a group that consumes a topic, and reads this retry topic.
func (id *Identity) Shares(from netip.Addr, retryTopic string, exists func(topic string) bool) bool {
	for group, topic := range splits(strings.TrimPrefix(retryTopic, rocketmq.RetryPrefix)) {
		if id.Decide(from, Sub, Group(group)).Allowed && id.Decide(from, Sub, Topic(topic)).Allowed && exists(topic) {
			return true
		}
	}
	return false
}
