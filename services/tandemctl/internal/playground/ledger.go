package playground

import (
	"cmp"
	"context"
	"errors"
	"slices"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// awaitLedger makes the nodes a group, if they are none yet, and waits until one leads and the others follow it.
func (p *Playground) awaitLedger(ctx context.Context) error {
	c, err := ledger.Dial(ledger.Options{
		Addresses: Addresses(p.Nodes), TLS: p.Client.TLS, Credentials: p.Client.Credentials, Timeout: p.Client.Timeout,
	})
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // nothing is lost by a failed goodbye
	return p.await(ctx, "not all nodes followed a leader in time", func(string) (string, error) {
		all := diagnosis.Ask(ctx, c)
		now := groupProgress(stillMembers(all))
		if now != "" && newGroup(all) {
			return p.bootstrap(ctx, c)
		}
		return now, nil
	})
}

// newGroup says whether all members answer, and none has been part of a group.
func newGroup(all []diagnosis.Member) bool {
	return !slices.ContainsFunc(all, func(m diagnosis.Member) bool {
		return m.Err != nil || m.Status.GetVoter() || m.Status.GetTerm() > 0 || m.Status.GetLastIndex() >= 0
	})
}

// bootstrap makes the new group. A member that does not reach another yet is asked again.
func (p *Playground) bootstrap(ctx context.Context, c *ledger.Client) (string, error) {
	admin, err := c.Admin("")
	if err != nil {
		return "", err
	}
	var ids []string
	for _, n := range p.Nodes {
		ids = append(ids, n.Name)
	}
	switch _, err := admin.Bootstrap(ctx, ids); {
	case err == nil:
		return "the new group elects its first leader", nil
	case errdefs.ClassOf(err) == errdefs.Unavailable, errors.Is(err, context.DeadlineExceeded):
		return "the nodes do not reach each other yet", nil
	default:
		return "", err
	}
}

// stillMembers leaves out the nodes that the newest list of members does not name: they follow no leader any more.
func stillMembers(all []diagnosis.Member) []diagnosis.Member {
	newest := slices.MaxFunc(all, func(a, b diagnosis.Member) int {
		return cmp.Compare(a.Status.GetMembersIndex(), b.Status.GetMembersIndex())
	}).Status
	return slices.DeleteFunc(slices.Clone(all), func(m diagnosis.Member) bool {
		named := func(o *ledgerv1.Member) bool { return o.GetId() == m.Status.GetId() }
		return m.Err == nil && newest.GetMembersIndex() > 0 && !slices.ContainsFunc(newest.GetMembers(), named)
	})
}

// groupProgress says what the playground's members are waiting for, or nothing. Members that were added by hand are
// not waited for.
func groupProgress(all []diagnosis.Member) string {
	runs := func(id string) bool {
		return slices.ContainsFunc(all, func(m diagnosis.Member) bool { return m.Status.GetId() == id })
	}
	leader := false
	for _, m := range all {
		switch {
		case m.Err != nil:
			return "not all nodes answer yet"
		case m.Status.GetLeader() == "" || !m.Status.GetVoter():
			return "no leader yet"
		case m.Status.GetRole() != ledgerv1.Role_ROLE_LEADER:
			leader = leader || !runs(m.Status.GetLeader())
			continue
		}
		leader = true
		for _, f := range m.Status.GetFollowers() {
			if runs(f.GetId()) && (!f.GetConnected() || f.GetState() != ledgerv1.PushState_PUSH_STATE_APPEND) {
				return f.GetId() + " does not follow yet"
			}
		}
	}
	if !leader {
		return "no leader yet"
	}
	return ""
}
