package app

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/services/proxy/internal/peers"
)

const (
	// defaultDrainTimeout covers the 30 s after which classic clients ask for a route, and one request that fails.
	defaultDrainTimeout = 35 * time.Second
	// closingTime is the part of shutdownTimeout that is kept for the rest of the stop, after the wait for clients.
	closingTime = 10 * time.Second
	// newsTime is how long the other proxies need to learn that this one stops.
	newsTime = 1250 * time.Millisecond
	// masterPatience is how long a stopping broker waits while its group has no master. The group may need it back.
	masterPatience = 5 * time.Second

	checkEvery    = 250 * time.Millisecond
	progressEvery = 10 * time.Second
)

// DeriveStop sets the times of a stop that the user has left out. The proxy's keys begin with prefix, and usual is the
// program's shutdownTimeout without a wait for clients.
func (c *Config) DeriveStop(d service.Deriver, prefix string, usual time.Duration) {
	d.Inherit(prefix+"drainDelay", prefix+"classic.drainTimeout")
	if c.Classic.DrainTimeout > 0 {
		d.Default("shutdownTimeout", max(usual, c.Classic.DrainTimeout+closingTime), prefix+"classic.drainTimeout")
	}
}

// longestWait returns how long a stopping proxy may wait for its classic clients.
func (c *Config) longestWait(node *Node) time.Duration {
	total := cmp.Or(c.ShutdownTimeout, service.DefaultShutdownTimeout)
	if node != nil {
		total = node.ShutdownTimeout
	}
	return max(0, min(c.Classic.DrainTimeout, total-closingTime))
}

// callsTimeout returns how long the calls may take that are still open when the proxy closes its port.
func (c *Config) callsTimeout(env *service.Env, node *Node) time.Duration {
	left := env.ActorBudget() - c.DrainDelay
	switch wait := c.longestWait(node); {
	case wait <= c.DrainDelay:
	case node == nil:
		left = env.ActorBudget() - wait
	default:
		left = min(left, node.ActorBudget-wait)
	}
	return left * 3 / 4
}

// departure is the first part of a stop, in which the proxy still serves and its routes name other proxies.
type departure struct {
	log   *slog.Logger
	limit time.Duration
	look  func(context.Context) holders
	// stopNode is Node.Stop; nil: the proxy is separate.
	stopNode func() bool
}

// holders is what keeps a stopping proxy running.
type holders struct {
	// connections counts the clients' connections here, and elsewhere says that other proxies know of such clients.
	connections int
	elsewhere   bool
	mayBeChosen bool
	groupIsDown bool
}

// shortenAfter is how long a stop has lasted before waiting pulls are answered early. A proxy that stops at once must
// not do that, as the next pulls would be lost with their connections.
const shortenAfter = 2 * time.Second

// drainer returns the actor that stops first. It sends the clients elsewhere while the proxy still serves.
func drainer(c *Config, env *service.Env, node *Node, announcer *peers.Announcer, front *classicFront) service.Actor {
	d := departure{log: env.Logger, limit: c.longestWait(node), look: func(ctx context.Context) holders {
		view := announcer.View(ctx)
		return holders{
			connections: front.NameServer().CountClientsToReroute(view), elsewhere: view.IsInOthersRoutes(),
			mayBeChosen: view.MayBeChosenByOthers(), groupIsDown: announcer.OwnGroupIsDown(),
		}
	}}
	if node != nil {
		d.stopNode = node.Stop
	}
	return service.Actor{Name: "drain", Run: func(ctx context.Context) error {
		<-ctx.Done()
		ctx = context.WithoutCancel(ctx)
		delay, cancel := context.WithTimeout(ctx, c.DrainDelay)
		defer cancel()
		announcer.BeginStop(ctx)
		if max(d.limit, c.DrainDelay) > 2*shortenAfter {
			defer time.AfterFunc(shortenAfter, front.ShortenLongPolls).Stop()
		}
		// A master that cannot hand over would only prolong the time in which its group takes no sends.
		if node == nil || node.FailsOver || !announcer.LocalNodeIsMaster(ctx) {
			d.await(ctx)
		}
		if !announcer.SharesRoutes() {
			announcer.WatchSuccessor(delay, front.NameServer().RedirectRoutes)
		}
		<-delay.Done()
		return nil
	}}
}

// await returns when no client has a route to this proxy any more, or none can be sent to another proxy.
func (d departure) await(ctx context.Context) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, d.limit)
	defer cancel()
	var logged time.Time
	for hadMaster := began; ctx.Err() == nil; backoff.Sleep(ctx, checkEvery) {
		h, passed := d.look(ctx), time.Since(began)
		if !h.groupIsDown {
			hadMaster = time.Now()
		}
		isHeld := h.connections > 0 || h.elsewhere
		if time.Since(hadMaster) >= masterPatience || !isHeld && (!h.mayBeChosen || passed >= newsTime) {
			return
		}
		// The first look may not show yet that the other proxies stop too.
		if !isHeld || passed < checkEvery || time.Since(logged) < progressEvery {
			continue
		}
		d.log.Info("the proxy serves on until its classic clients have a route to another proxy",
			slog.Int("connections", h.connections), slog.Duration("at_most", (d.limit-passed).Round(time.Second)))
		if logged.IsZero() && d.stopNode != nil && !d.stopNode() {
			return
		}
		logged = time.Now()
	}
}
