package authz

import (
	"errors"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
)

// isUnsigned reports whether the rules of the account anonymous decide about a caller's requests for routes.
func (c *Caller) isUnsigned(f *found) bool {
	if f.id != nil {
		return f.id.Name() == rights.Anonymous
	}
	return c.g.On() && errors.Is(f.err, rights.ErrNoCredentials)
}

// asker returns whose rules decide about the caller's requests for routes, or nil.
func (c *Caller) asker(f *found) *rights.Identity {
	if c.isUnsigned(f) {
		id, _ := f.state.snapshot.ByName(rights.Anonymous)
		return id
	}
	return f.id
}

func (c *Caller) seesRoute(f *found, topic string) bool {
	id := c.asker(f)
	return id != nil && id.DecideRoute(c.from.Addr(), topic).Allowed ||
		c.decide(f, right{See, rights.Topic(topic)}).Allowed
}

// MaySeeRoute is CheckRoute without a trace, for a name server's list of topics. In mode audit it is always true.
func (c *Caller) MaySeeRoute(topic string) bool {
	return c == nil || !c.enforced() || c.seesRoute(c.find(), topic)
}

// CheckRoute returns nil if the caller may see a topic's route. The request does not say whether a producer or a
// consumer asks, so a denial names List, which allows neither to send nor to consume.
func (c *Caller) CheckRoute(topic string) error {
	if c == nil {
		return nil
	}
	f, on := c.find(), rights.Topic(topic)
	switch {
	case c.seesRoute(f, topic):
		return nil
	case c.isUnsigned(f):
		return c.denyRoute(f, on)
	case rights.IsOnlyForConsumers(topic):
		return c.Check(rights.Sub, on)
	}
	err := c.denyRoute(f, on)
	if e := errdefs.As(err); e != nil && f.id != nil {
		return e.WithRemedy("a producer needs Pub on the topic, and a consumer needs Sub; for the route alone, %s", e.Remedy)
	}
	return err
}

// AuthenticateForRoutes is Authenticate for a request to a name server that shows no topic but by MaySeeRoute. The
// name is what a denial shows.
func (c *Caller) AuthenticateForRoutes(name string) error {
	if c == nil {
		return nil
	}
	switch f := c.find(); {
	case !c.isUnsigned(f):
		return c.Authenticate()
	case c.asker(f) == nil:
		return c.denyRoute(f, rights.Topic(name))
	}
	return nil
}

func (c *Caller) denyRoute(f *found, on rights.Resource) error {
	d := rights.Decision{Action: rights.List, Resource: on}
	if id := c.asker(f); id != nil {
		d = id.DecideRoute(c.from.Addr(), on.Name)
	}
	return c.deny(f, cause{action: d.Action, on: d.Resource}, d)
}

// unsignedRouteError explains the denial of an unsigned request for a route.
func (c *Caller) unsignedRouteError(f *found, d rights.Decision) error {
	refusal, commands := rights.ErrNoCredentials, rights.GrantRoutesCommand
	if f.id != nil {
		refusal = errdefs.As(d.Err(rights.Anonymous))
	}
	if d.Excepted() {
		return refusal
	}
	if c.asker(f) == nil {
		commands = rights.CreateAnonymousCommand + " && " + commands
	}
	return refusal.WithRemedy("give the client an account and its secret; if it does not sign its requests for routes, "+
		"like the classic Go client's pull consumer, an admin allows only those with: %s", commands)
}
