package accounts

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/replica"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/internal/rights/follow"
)

// Errors of changes.
var (
	// ErrNoLeader: no node takes changes at present.
	ErrNoLeader = errdefs.New(errdefs.Unavailable, "RIGHTS_NO_LEADER", "no node of the accounts' home takes changes").
			WithRemedy("try again; `tandemctl rights status` shows the home, whose master must have rights on")
	// ErrPeersMissing: the leader cannot be sure that it has the newest document.
	ErrPeersMissing = errdefs.New(errdefs.Unavailable, "RIGHTS_PEERS_MISSING",
		"too few peers have shown their accounts, and one of them may have newer ones").
		WithRemedy("start the missing config sync nodes with rights on, or take those that are gone out of `peers`")
	// ErrNotConfirmed: the change was made, and too few peers have saved it.
	ErrNotConfirmed = errdefs.New(errdefs.Unavailable, "RIGHTS_NOT_CONFIRMED",
		"the change holds, but too few peers have saved it, so a change of the master may undo it").
		WithRemedy("start the peers; they then save it by themselves")
	// ErrLost: the home has no document, but there was one.
	ErrLost = errdefs.New(errdefs.FailedPrecondition, "RIGHTS_LOST",
		"this broker group has no accounts, but there were some").
		WithRemedy("if another group keeps them, set rights.home; else give an export, or the file tandem/rights of a " +
			"storage, to `tandemctl rights import`")
	// ErrOtherHome: the document was made by another broker group.
	ErrOtherHome = errdefs.New(errdefs.FailedPrecondition, "RIGHTS_OTHER_HOME",
		"another broker group keeps the accounts").
		WithRemedy("set rights.home to its config sync nodes; to move them here, give an export to " +
			"`tandemctl rights import`")
)

var errDrill = errdefs.New(errdefs.FailedPrecondition, "STANDBY_IN_DRILL", "accounts cannot be changed in a drill").
	WithRemedy("use an account that the live cluster had when the drill began")

const pollTimeout = time.Second

// leaderTx is the leader's exclusive access to the document, within one epoch.
type leaderTx struct {
	*Service

	epoch      int64
	epochEnded <-chan struct{}
}

// beginTx waits for exclusive access to the document. The caller must call end.
func (k *Service) beginTx(ctx context.Context) (*leaderTx, error) {
	select {
	case k.txLock <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	t := &leaderTx{Service: k}
	var err error
	if t.epoch, t.epochEnded, err = k.o.Role.LeadingEpoch(); err != nil {
		t.end()
		return nil, ErrNoLeader
	}
	return t, nil
}

func (t *leaderTx) end() { <-t.txLock }

// pollResult is what the peers have answered.
type pollResult struct {
	missing         []string
	copies          int    // peers that have this node's document, in any version
	peerWithHistory string // a peer that knows of an earlier document
}

// takeNewest has the peers promise the epoch, and takes their newest copy.
func (t *leaderTx) takeNewest(ctx context.Context) (s pollResult) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	asked := t.o.Peers
	if t.o.PreviousSite != nil {
		asked = slices.Concat(t.o.PreviousSite(), asked)
	}
	fetch := func(ctx context.Context, peer string) (*configsyncv1.FetchRightsResponse, error) {
		return t.fetch(ctx, peer, t.epoch)
	}
	for _, a := range replica.AskSilentPeers(ctx, replica.NewPoll(asked), fetch) {
		offer := a.Value.GetOffer()
		take := func() bool { return len(offer.GetDocument()) == 0 || t.local.Take(offer.GetDocument()) == nil }
		switch id := offer.GetVersion().GetId(); {
		case !slices.Contains(t.o.Peers, a.Peer):
			take() // The other site counts for no quorum, so a refused document changes nothing.
		case a.Err != nil || offer.GetKnownEpoch() > t.epoch || !take():
			s.missing = append(s.missing, a.Peer)
		case id != "" && id == idOf(t.guard.Document()):
			s.copies++
		case a.Value.GetKnowsOfDocument():
			s.peerWithHistory = a.Peer
		}
	}
	return s
}

func idOf(d *rights.Document) string {
	if d == nil {
		return ""
	}
	return d.Version.ID
}

// takeOver returns nil when this node has every confirmed change.
func (t *leaderTx) takeOver(ctx context.Context) (pollResult, error) {
	acks, isKnown := t.o.Replica.RequiredPeerCount()
	if !isKnown {
		return pollResult{}, ErrNoLeader
	}
	s := t.takeNewest(ctx)
	switch {
	case len(s.missing) == 0:
	case idOf(t.guard.Document()) == "": // any node may have lost its disk, and a missing one have the only copy
		return s, s.tooFewError()
	case acks == 0: // a change of the master may lose changes then, as it may lose messages
	case s.copies < len(t.o.Peers)-acks:
		return s, s.tooFewError()
	}
	return s, nil
}

func (s pollResult) tooFewError() error {
	return ErrPeersMissing.With("missing", strings.Join(s.missing, ","))
}

// document returns what the next change builds on. Its ID is empty if there are no accounts yet.
func (t *leaderTx) document(ctx context.Context) (*rights.Document, error) {
	d := t.guard.Document()
	if t.polledEpoch != t.epoch || d == nil || d.Home == t.o.Follow.Group && d.Version.Epoch < t.versionEpoch(d) {
		s, err := t.takeOver(ctx)
		if d = t.guard.Document(); err == nil && idOf(d) == "" {
			err = t.checkNoEarlierDocument(s)
		}
		if err != nil {
			return nil, err
		}
		t.polledEpoch = t.epoch
	}
	switch {
	case d == nil:
		empty := &rights.Document{Accounts: []rights.Account{}}
		return empty, noLeaderIfOvertaken(t.local.Publish(nil, empty))
	case d.Version.ID == "":
		return d, t.checkNoEarlierDocument(pollResult{})
	case d.Home != t.o.Follow.Group:
		return nil, ErrOtherHome.With("home", d.Home)
	case d.Version.Epoch > t.versionEpoch(d):
		return nil, follow.ErrOlder.WithMsg("the accounts are of a later epoch than this master").With("version", d.Version)
	case d.Version.Epoch < t.versionEpoch(d):
		next := *d
		if err := t.publish(d, &next); err != nil {
			return nil, err
		}
		d = &next
	}
	return d, t.checkFollowers(d)
}

// versionEpoch is the epoch of the versions that this leader makes of d.
func (t *leaderTx) versionEpoch(d *rights.Document) uint64 {
	return d.EpochBase + uint64(t.epoch)
}

// checkFollowers fails where a change would not reach a process, as when the home was restored from a backup.
func (k *Service) checkFollowers(d *rights.Document) error {
	for _, p := range k.followers.list(false) {
		if v := follow.VersionIn(p); v != nil && v.ID == d.Version.ID && v.Compare(d.Version) > 0 {
			return follow.ErrOlder.WithMsg("%s %s has a newer version of the accounts than their home",
				p.GetService(), p.GetAddress()).With("version", d.Version).With("newer", v)
		}
	}
	return nil
}

// checkNoEarlierDocument fails where a new document would compete with an earlier one.
func (k *Service) checkNoEarlierDocument(s pollResult) error {
	if s.peerWithHistory != "" {
		return ErrLost.With("known_to", s.peerWithHistory)
	}
	for _, p := range append(k.followers.list(false), k.local.Report()) {
		switch who := p.GetService() + " " + p.GetAddress(); {
		case p.GetSeveralHomes():
			return follow.ErrSeveralHomes.With("known_to", who)
		case p.GetDamaged() || p.GetStatus().GetDocumentId() != "":
			return ErrLost.With("known_to", who)
		}
	}
	return nil
}

// create gives an ID to the first document that has accounts.
func (t *leaderTx) create(ctx context.Context, next *rights.Document) error {
	s := t.takeNewest(ctx)
	switch err := t.checkNoEarlierDocument(s); {
	case idOf(t.guard.Document()) != "":
		return noLeaderIfOvertaken(follow.ErrOvertaken)
	case err != nil:
		return err
	case len(s.missing) > 0:
		return errdefs.As(s.tooFewError()).
			WithMsg("the first account needs all config sync nodes of the home, with rights on")
	}
	next.Version.ID, next.Home = strings.ToLower(rand.Text()[:12]), t.o.Follow.Group
	t.o.Follow.Log.Info("this broker group keeps the accounts from now on", slog.String("id", next.Version.ID))
	return nil
}

// publish gives next the version after its own, and puts it in the place of base.
func (t *leaderTx) publish(base, next *rights.Document) error {
	next.Version.Epoch = t.versionEpoch(next)
	next.Version.Counter++
	if syncx.IsClosed(t.epochEnded) {
		return ErrNoLeader
	}
	return noLeaderIfOvertaken(t.local.Publish(base, next))
}

func noLeaderIfOvertaken(err error) error {
	if errors.Is(err, follow.ErrOvertaken) {
		return ErrNoLeader.Wrap(err)
	}
	return err
}
