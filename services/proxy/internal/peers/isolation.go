package peers

import (
	"slices"
	"time"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// If most members of a broker group fall silent together, the proxy cannot tell whether they are lost or have a master
// without it. Only its clients can find out. So it stays ready and serves consumers from an acting master, and now and
// then it ends all connections. Clients that reach another proxy stay there, and the others come back.

const (
	// ReconnectTime is how long gRPC clients are refused in a round, as they try their first address first.
	ReconnectTime = 3 * time.Second
	// roundPause is the time from a round, or from the last delivery, to the next round. A client may need long to get
	// past silent addresses, so a consumer that works off a backlog is left alone for up to longestRoundPause.
	roundPause, longestRoundPause = 30 * time.Second, 5 * time.Minute
)

// isolationTracker decides when an isolated proxy makes its clients reconnect. The zero value is not isolated.
type isolationTracker struct {
	isolatedSince, lastReconnectRound, lastDelivery time.Time
	lastDeliveredCount, reconnectRounds             int64
}

// observe records whether the proxy is isolated now, and the count of the messages that it has delivered.
func (i *isolationTracker) observe(isolated bool, delivered int64, now time.Time) {
	switch {
	case !isolated:
		*i = isolationTracker{}
	case i.isolatedSince.IsZero():
		*i = isolationTracker{isolatedSince: now, lastDeliveredCount: delivered}
	case delivered != i.lastDeliveredCount:
		i.lastDeliveredCount, i.lastDelivery = delivered, now
	}
}

// outlastsElection reports whether the other members have had the time to elect a master.
func (i *isolationTracker) outlastsElection(now time.Time) bool {
	return !i.isolatedSince.IsZero() && now.Sub(i.isolatedSince) > route.ElectionTime
}

// beginReconnectRound reports whether the clients must reconnect now.
func (i *isolationTracker) beginReconnectRound(now time.Time) bool {
	pause := now.Sub(i.lastReconnectRound)
	due := i.outlastsElection(now) && (pause >= longestRoundPause || min(pause, now.Sub(i.lastDelivery)) >= roundPause)
	if due {
		i.lastReconnectRound, i.reconnectRounds = now, i.reconnectRounds+1
	}
	return due
}

// reconnectRoundDuration returns how long the present round lasts. An application that pauses for some seconds after an
// error would miss every round of ReconnectTime. Only the second round is longer, because the proxy may be the last
// one.
func (i *isolationTracker) reconnectRoundDuration() time.Duration {
	if i.reconnectRounds == 2 {
		return 2 * ReconnectTime
	}
	return ReconnectTime
}

// seemsIsolated reports whether this proxy reaches no master, while a silent proxy might reach one among silent nodes.
func (a *Announcer) seemsIsolated(reports []*clusterv1.Proxy) bool {
	isSilent := func(p *clusterv1.Proxy) bool { return !p.GetStopped() && !p.GetDraining() && !isRunning(p) }
	return !slices.ContainsFunc(a.Cluster.Brokers(), (*route.Broker).Up) && slices.ContainsFunc(reports, isSilent) &&
		slices.ContainsFunc(a.Cluster.Brokers(), (*route.Broker).MajorityIsSilent)
}

// IsIsolatedFromPeers reports whether the proxy is isolated and hears from no other proxy.
func (a *Announcer) IsIsolatedFromPeers() bool { return a.hearsNoPeer.Load() }

func (a *Announcer) setIsolated(isolated bool) {
	switch {
	case a.isolated.Swap(isolated) == isolated:
	case isolated:
		a.log.Warn("most nodes are silent: this proxy serves stored messages, and makes its clients try other proxies")
	default:
		a.log.Info("this proxy is no longer isolated")
	}
}
