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
	if c.Checks(); d.Allowed {
		return nil
	}
	return c.deny(c.find(), cause{action: d.Action, on: d.Resource}, d)
}
