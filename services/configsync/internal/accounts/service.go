package accounts

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/epochfile"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/replica"
	"github.com/tandemlog/tandem/services/internal/rights/follow"
)

// Role is the node's role in its broker group.
type Role interface {
	// LeadingEpoch returns the epoch that the node leads in and a channel that is closed at its end, or an error.
	LeadingEpoch() (int64, <-chan struct{}, error)
	// HighestKnownEpoch is the highest epoch that the node knows of.
	HighestKnownEpoch() int64
	// Promise returns once HighestKnownEpoch has reached the epoch of a peer that is about to lead.
	Promise(ctx context.Context, peer string, epoch int64) error
}

// Options of a Service.
type Options struct {
	// Follow names this node. Its Known, OnlyListed and Role are set by Open.
	Follow follow.Options
	Peers  []string // the other nodes of this broker group
	Role   Role
	LogID  *epochfile.LogID
	// Group has the nodes of both sites. UpstreamSite returns the other site's nodes while this node copies that site,
	// and PreviousSite while it leads after a planned switch. Both may be nil.
	Group                      []string
	UpstreamSite, PreviousSite func() []string
	// Drill keeps the node from changing accounts, which the processes of the live cluster might take from it.
	Drill   bool
	Replica *replica.Confirmer
	Dial    func(addr string) (*grpc.ClientConn, error)
}

// Service holds the accounts of one config sync node. Run is called once; the other methods may be called concurrently.
type Service struct {
	configsyncv1.UnimplementedRightsServiceServer

	o            Options
	guard        *authz.Guard
	local        *follow.Follower
	isHome       bool
	otherSources []string // the other nodes from which followers can get the accounts

	followers followers
	stopped   chan struct{}

	lastFullySealed atomic.Pointer[rights.Snapshot] // the last snapshot whose secrets were all sealed with the first key

	txLock chan struct{} // held while the leader works on the document; guards the next field
	// polledEpoch is the epoch in which this node has taken the newest copy of its peers.
	polledEpoch int64
}

// Open installs the node's saved copy.
func Open(o Options) *Service {
	k := &Service{o: o, guard: o.Follow.Guard, stopped: make(chan struct{}), txLock: make(chan struct{}, 1)}
	k.followers = followers{all: map[*follower]struct{}{}}
	s, f := o.Follow.Section, o.Follow
	ours := func(addr string) bool { return addr == f.Address || k.isOfGroup(addr) }
	if len(s.Home) > 0 {
		k.isHome = slices.ContainsFunc(s.Home, ours)
	} else {
		k.isHome = s.File == "" && (len(s.Source) == 0 || slices.ContainsFunc(s.Source, ours))
	}
	f.Known, k.otherSources = s.Home, slices.Concat(o.Peers, s.Home)
	if k.isHome {
		f.Known, k.otherSources, f.Section.Source, f.Section.File = o.Peers, o.Peers, nil, ""
		f.AlsoKnown = o.UpstreamSite
	}
	f.OnlyListed, f.Role = k.isHome, k
	k.local = follow.Open(f)
	o.Replica.SetVersionSource(replica.Accounts,
		replica.VersionSource{LocalVersion: k.ownVersion, PeerVersion: k.savedAt})
	return k
}

func (k *Service) isOfGroup(addr string) bool {
	return slices.Contains(k.o.Peers, addr) || slices.Contains(k.o.Group, addr)
}

// Follow keeps the node's copy until ctx ends.
func (k *Service) Follow(ctx context.Context) error { return k.local.Run(ctx) }

// KnownEpoch implements follow.Role.
func (k *Service) KnownEpoch() int64 { return k.o.Role.HighestKnownEpoch() }

// Home implements follow.Role.
func (k *Service) Home() (isHome, leads bool) {
	_, _, err := k.o.Role.LeadingEpoch()
	return k.isHome, k.isHome && err == nil && !k.o.Drill
}

// OwnsAccounts reports whether rights are on, and this node belongs to the broker group that keeps the accounts.
func (k *Service) OwnsAccounts() bool { return k.guard.On() && k.isHome }

const (
	upkeepInterval = 100 * time.Millisecond
	// startupGrace is how long the leader's failures are put down to a group that is still starting.
	startupGrace = 5 * time.Second
)

// Run does the leader's work that no call asks for, until ctx ends. The streams of the followers end with it.
func (k *Service) Run(ctx context.Context) error {
	defer close(k.stopped)
	if !k.OwnsAccounts() {
		<-ctx.Done()
		return nil
	}
	pause, worked := backoff.Backoff{Min: upkeepInterval, Max: time.Second}, time.Now()
	for again := true; again; again = pause.Wait(ctx) {
		var err error
		if _, leads := k.Home(); leads {
			err = k.upkeep(ctx)
		}
		if err == nil {
			pause.Reset()
			worked = time.Now()
		} else if errdefs.ClassOf(err) == errdefs.Unavailable && time.Since(worked) < startupGrace {
			err = nil
		}
		k.local.SetProblem(err)
	}
	return nil
}

// upkeep takes over, ends overlaps of secrets, and seals secrets again after a change of the cluster key.
func (k *Service) upkeep(ctx context.Context) error {
	t, err := k.beginTx(ctx)
	if err != nil {
		return err
	}
	defer t.end()
	d, err := t.document(ctx)
	if err != nil {
		return err
	}
	now := time.Now()
	over := func(a rights.Account) bool { return !a.OldUntil.IsZero() && !now.Before(a.OldUntil) }
	what, edit := "end the overlap of previous secrets", func(d *rights.Document) { d.Expire(now) }
	if !slices.ContainsFunc(d.Accounts, over) {
		if !k.sealedWithOtherKey() {
			return nil
		}
		what, edit = "seal the secrets with the first cluster key", func(d *rights.Document) { d.Reseal(k.guard.Keys()) }
	}
	next, changed, err := d.Change(func(d *rights.Document) error {
		edit(d)
		return nil
	})
	if err == nil && changed {
		err = t.publish(d, next)
		k.auditCaller().AuditChange(what, err)
	}
	return err
}

// sealedWithOtherKey reports whether a secret is sealed with another of the cluster keys than the first.
func (k *Service) sealedWithOtherKey() bool {
	snapshot, keys := k.guard.Snapshot(), k.guard.Keys()
	if snapshot.Document() == nil || len(keys.IDs()) == 1 || snapshot == k.lastFullySealed.Load() {
		return false
	}
	_, other, _ := snapshot.Document().Change(func(d *rights.Document) error { // a valid document stays valid
		d.Reseal(keys)
		return nil
	})
	if !other {
		k.lastFullySealed.Store(snapshot)
	}
	return other
}

// auditCaller is this node as the audit log names it.
func (k *Service) auditCaller() *authz.Caller {
	proof := authz.ByToken(k.guard.Keys().NodeToken())
	return k.guard.NewCaller("upkeep", authz.Origin{}, rights.NodeName, proof).Strict()
}
