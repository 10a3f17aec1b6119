package authz

import "github.com/tandemlog/tandem/pkg/rights"

// CheckRead is CheckFound for a stored message that the caller is about to get: see rights.Identity.DecideRead.
func (c *Caller) CheckRead(anyOf rights.Action, m rights.Message, what string) error {
	id := c.Identity()
	if id == nil {
		return c.Check(anyOf, rights.Topic(m.Topic))
	}
	d := id.DecideRead(c.from.Addr(), anyOf, m)
	return c.conceal(c.take(d), d.Action, d.Resource, what)
}

// MayRead is CheckRead without a trace, as May is for Check.
func (c *Caller) MayRead(anyOf rights.Action, m rights.Message) bool {
	if id := c.Identity(); id != nil && c.enforced() {
		c.Checks()
		return id.DecideRead(c.from.Addr(), anyOf, m).Allowed
	}
	return c.May(anyOf, rights.Topic(m.Topic))
}

// OwnsDeadLetters reports whether a topic holds the dead letters of a group on which the caller's identity has Get.
func (c *Caller) OwnsDeadLetters(topic string) bool {
	id := c.Identity()
	return id != nil && id.OwnsDeadLetters(c.from.Addr(), topic)
}

// SeesIn reports whether what is shown about a group may name a topic that the group reads. The name of a retry topic
// can contain another topic's name.
func (c *Caller) SeesIn(group, topic string) bool {
	retried := rights.Retried(group, topic)
	return c.May(See, rights.Topic(topic)) && (retried == "" || c.May(See, rights.Topic(retried)))
}

// CheckPut is Check of Pub for a message that may be a retry or a dead letter: see rights.Identity.DecidePut.
func (c *Caller) CheckPut(m rights.Message, sharing func(group, topic string) rights.Sharing) error {
	id := c.Identity()
	if id == nil {
		return c.Check(rights.Pub, rights.Topic(m.Topic))
	}
	return c.take(id.DecidePut(c.from.Addr(), m, sharing))
}

// take ends a check with a decision.
func (c *Caller) take(d rights.Decision) error {
	c.Checks()
	if d.Allowed {
		return nil
	}
	return c.deny(c.find(), cause{action: d.Action, on: d.Resource}, d)
}
