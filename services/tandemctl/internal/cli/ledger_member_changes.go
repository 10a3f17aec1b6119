package cli

import (
	"context"
	"fmt"
	"time"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

const (
	// catchUpLook is the time between two looks at a member that catches up, catchUpReport that between two reports.
	catchUpLook   = 100 * time.Millisecond
	catchUpReport = 2 * time.Second
)

var errNoSuchMember = errdefs.New(errdefs.NotFound, "NO_SUCH_MEMBER", "no member has this id").
	WithRemedy("`tandemctl ledger member list` shows the members")

// memberChanges carries out the changes of one command. Each is based on the one before, so that the command stops
// when somebody else changes the members meanwhile.
type memberChanges struct {
	a     *app
	c     *ledger.Client
	list  *ledger.Members // as last seen
	index int64           // of the members that the next change is based on
}

// find returns a member of the list, nil if there is none.
func (m *memberChanges) find(id string) *ledgerv1.MemberProgress {
	for _, p := range m.list.GetMembers() {
		if p.GetMember().GetId() == id {
			return p
		}
	}
	return nil
}

func (m *memberChanges) show() error {
	if m.a.json() {
		return printJSON(m.a.out, m.list)
	}
	var rows [][]string
	for _, p := range m.list.GetMembers() {
		role, state := "non-voter", "catching up"
		switch {
		case p.GetLeader():
			role = "leader"
		case p.GetMember().GetVoter():
			role = "voter"
		}
		switch {
		case !p.GetAnswers():
			state = "silent, or without a vote"
		case p.GetCaughtUp():
			state = "caught up"
		}
		rows = append(rows, []string{p.GetMember().GetId(), p.GetMember().GetAddress(), role, itoa(m.lag(p)), state})
	}
	table(m.a.out, []string{"ID", "ADDRESS", "ROLE", "LAG", "STATE"}, rows)
	if m.index > max(0, m.list.GetCommittedIndex()) {
		say(m.a.out, "this list is not committed yet")
	}
	return nil
}

// lag is how far the commit index is ahead of a member.
func (m *memberChanges) lag(p *ledgerv1.MemberProgress) int64 {
	return max(0, m.list.GetCommittedIndex()-p.GetMatchIndex())
}

var changeReports = map[ledgerv1.ChangeKind]string{
	ledger.AddMember:     "%s was added as a non-voter, and copies the log\n",
	ledger.PromoteMember: "%s is a voter now\n",
	ledger.RemoveMember:  "%s was removed; stop it\n",
	ledger.UpdateMember:  "%s has its new address\n",
}

func (m *memberChanges) change(ctx context.Context, kind ledgerv1.ChangeKind, id, address string) error {
	done, err := m.c.ChangeMembers(ctx, &ledger.Change{Kind: kind, Id: id, Address: address, MembersIndex: m.index})
	if err != nil {
		return wrapUsage(err)
	}
	m.index = done.GetMembersIndex()
	if m.a.json() {
		return printJSON(m.a.out, done)
	}
	sayf(m.a.out, changeReports[kind], id)
	if done.GetWarning() != "" {
		sayf(m.a.errOut, "tandemctl: %s\n", done.GetWarning())
	}
	return nil
}

func (m *memberChanges) promote(ctx context.Context, id string) error {
	if err := m.catchUp(ctx, id); err != nil {
		return err
	}
	return m.change(ctx, ledger.PromoteMember, id, "")
}

// catchUp waits until a non-voter has caught up, and reports how far it is. It gives up on one that is silent for
// --timeout.
func (m *memberChanges) catchUp(ctx context.Context, id string) (err error) {
	answered, reported := time.Now(), time.Now()
	for {
		if m.list, err = m.c.Members(ctx); err != nil {
			return err
		}
		p := m.find(id)
		switch {
		case p == nil:
			return errNoSuchMember.With("id", id)
		case p.GetCaughtUp() || p.GetMember().GetVoter():
			return nil
		case p.GetAnswers():
			answered = time.Now()
		case time.Since(answered) > m.a.timeout:
			return errdefs.Newf(errdefs.FailedPrecondition, "MEMBER_BEHIND", "%s does not answer the leader", id).
				WithRemedy("`tandemctl ledger status` shows why. The member stays a non-voter: " +
					"repeat this command, or remove the member")
		}
		if time.Since(reported) >= catchUpReport {
			reported = time.Now()
			sayf(m.a.errOut, "%s has the entries up to %d of %d\n", id, p.GetMatchIndex(), m.list.GetCommittedIndex())
		}
		if !backoff.Sleep(ctx, catchUpLook) {
			return ctx.Err()
		}
	}
}

// named returns a member with its address, as a question names it.
func (m *memberChanges) named(id string) (string, error) {
	p := m.find(id)
	if p == nil {
		return "", errNoSuchMember.With("id", id)
	}
	return fmt.Sprintf("%s (%s)", id, p.GetMember().GetAddress()), nil
}

func (m *memberChanges) remove(ctx context.Context, id string, yes bool) error {
	who, err := m.named(id)
	if err == nil {
		err = m.a.confirm(yes, "Remove %s from the group? It can come back only with an empty folder.", who)
	}
	if err != nil {
		return err
	}
	return m.change(ctx, ledger.RemoveMember, id, "")
}

// replace leaves out the steps that an earlier run has made.
func (m *memberChanges) replace(ctx context.Context, old, id, address string, yes bool) error {
	if old == id {
		return usagef("the new node needs another id than %s; to keep the id, remove the member and add it again", old)
	}
	added := m.find(id).GetMember().GetAddress() == address
	who, err := m.named(old)
	switch {
	case err == nil:
		err = m.a.confirm(yes, "Replace %s by %s (%s)?", who, id, address)
	case added && !m.find(id).GetMember().GetVoter():
		err = nil // the old one was silent, and has been removed first
	}
	if err == nil && !added {
		err = m.change(ctx, ledger.AddMember, id, address)
	}
	if err == nil {
		err = m.catchUp(ctx, id)
	}
	if err != nil {
		return err
	}
	var steps []*ledger.Change
	if !m.find(id).GetMember().GetVoter() {
		steps = append(steps, &ledger.Change{Kind: ledger.PromoteMember, Id: id})
	}
	switch remove := (&ledger.Change{Kind: ledger.RemoveMember, Id: old}); {
	case m.find(old).GetAnswers():
		steps = append(steps, remove)
	case m.find(old) != nil: // else the majority would grow while one of its voters is known to be gone
		steps = append([]*ledger.Change{remove}, steps...)
	}
	for _, step := range steps {
		if err := m.change(ctx, step.GetKind(), step.GetId(), ""); err != nil {
			return err
		}
	}
	return nil
}
