package group

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Errors about which group is meant; pkg/client/ledger has them under its own name too.
var (
	ErrWrongGroup = errdefs.New(errdefs.Unavailable, "WRONG_GROUP", "the node is of another group than this client").
			WithRemedy("take its address from the list; if the group was begun anew, restart this program")
	ErrGroupUnclear = errdefs.New(errdefs.FailedPrecondition, "GROUP_UNCLEAR", "it is not clear which group is meant").
			WithRemedy("name only addresses of the members of one group; nothing was changed")
)

// lastCall is what the other nodes have left to answer, once most addresses have shown one group. Until then they have
// all of surveyTimeout, as the nodes that have answered may be of another group.
const lastCall = 200 * time.Millisecond

// identity knows which group a client is of. Its addresses may be old, and have nodes of other groups by now.
type identity struct {
	asking sync.Mutex // one survey at a time
	chosen atomic.Pointer[choice]
	named  bool // the program has said what its group is called
}

// choice is the group that most addresses have shown.
type choice struct {
	name    string // empty: only the id is known
	id      uint64
	settled bool // else only the name counts

	address string   // of one of its nodes
	others  []string // addresses of nodes of other groups
	most    bool     // most addresses of the client are known to be the group's
}

func (c *choice) String() string {
	if !c.settled {
		return c.name
	}
	return fmt.Sprintf("%s (id %016x)", c.name, c.id)
}

func choiceOf(r reply) *choice {
	st := r.Status
	return &choice{name: st.GetGroup(), id: st.GetGroupId(), settled: st.GetGroupIdSettled(), address: r.Node.Addr}
}

// isBlank says that a node has not taken part in any group.
func isBlank(st *ledgerv1.StatusResponse) bool { return !st.GetVoter() && st.GetTerm() == 0 }

// has says whether a node may be of the group. Before a choice, any may.
func (c *choice) has(st *ledgerv1.StatusResponse) bool {
	return c == nil || (c.name == "" || st.GetGroup() == c.name) && (!c.settled || st.GetGroupId() == c.id || isBlank(st))
}

// together says whether two nodes may be of one group.
func together(a, b *ledgerv1.StatusResponse) bool {
	anySettled := a.GetGroupIdSettled() || b.GetGroupIdSettled()
	return a.GetGroup() == b.GetGroup() && (a.GetGroupId() == b.GetGroupId() || !anySettled)
}

// choose returns the group that most answers show, of those that an earlier choice allows; nil if none shows one.
func choose(before *choice, seeds []string, got []reply) *choice {
	var members []reply
	for _, r := range got {
		if r.Err == nil && !isBlank(r.Status) {
			members = append(members, r)
		}
	}
	var best []reply
	for _, r := range members {
		with := slices.DeleteFunc(slices.Clone(members), func(o reply) bool { return !together(r.Status, o.Status) })
		if before.has(r.Status) && len(with) > len(best) {
			best = with
		}
	}
	if best == nil {
		return nil
	}
	c := choiceOf(best[max(0, slices.IndexFunc(best, func(r reply) bool { return r.Status.GetGroupIdSettled() }))])
	for _, r := range members {
		if !slices.Contains(best, r) {
			c.others = append(c.others, fmt.Sprintf("%s is of %v", r.Node.Addr, choiceOf(r)))
		}
	}
	c.most = 2*countOwn(seeds, best, got) > len(seeds)
	return c
}

// countOwn counts the addresses that speak for a group: addresses at which one of its nodes or a blank node answers,
// and silent addresses that the group names as members.
func countOwn(seeds []string, group, got []reply) (n int) {
	for _, addr := range seeds {
		i := slices.IndexFunc(got, func(r reply) bool { return r.Err == nil && r.Node.Addr == addr })
		isAt := func(f *ledgerv1.Follower) bool { return f.GetAddress() == addr }
		names := func(r reply) bool { return slices.ContainsFunc(r.Status.GetFollowers(), isAt) }
		answers := i >= 0 && (isBlank(got[i].Status) || slices.Contains(group, got[i]))
		if answers || i < 0 && slices.ContainsFunc(group, names) {
			n++
		}
	}
	return n
}

// survey asks all known addresses and the given ones which group they are of, and notes the choice. It returns that
// choice, or nil.
func (s Set) survey(ctx context.Context, more ...string) *choice {
	asked := s.asked(more...)
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	answers := make(chan reply, len(asked))
	for _, addr := range asked {
		all.Go(func() {
			ctx, release := s.SurveyContext(ctx, addr)
			defer release()
			answers <- s.Ask(ctx, addr)
		})
	}
	before := s.identity.chosen.Load()
	var c *choice
	var got []reply
	var last *time.Timer
	for range asked {
		got = append(got, <-answers)
		if c = choose(before, s.Addresses(), got); c != nil && c.most && last == nil {
			last = time.AfterFunc(lastCall, cancel)
			defer last.Stop()
		}
	}
	if c == nil {
		return nil
	}
	s.identity.chosen.Store(c)
	if len(c.others) > 0 {
		s.Moved(c.address) // an append cannot name a group that has no id, so any node would take it
	}
	return c
}

// admit refuses an answer of the node at addr that has the settled id of another group. The first id has the client
// choose its group.
func (s Set) admit(ctx context.Context, addr string, id uint64) error {
	c := s.identity.chosen.Load()
	if c == nil || !c.settled {
		s.identity.asking.Lock()
		if c = s.identity.chosen.Load(); c == nil || !c.settled {
			s.survey(ctx, addr)
			s.identity.chosen.CompareAndSwap(nil, &choice{id: id, settled: true})
			c = s.identity.chosen.Load()
		}
		s.identity.asking.Unlock()
	}
	if c.id != id {
		return ErrWrongGroup.With("got", fmt.Sprintf("%016x", id)).With("want", c)
	}
	return nil
}

// Expect limits the choice to groups of a name, however many addresses show another group. It is called before the
// set is used.
func (s Set) Expect(name string) {
	s.identity.named = true
	s.identity.chosen.Store(&choice{name: name})
}

// checkName asks a node for its group before a call, as long as the client knows only the name of its own group. Once
// it knows the id, its appends carry that id, and the nodes of other groups refuse them.
func (s Set) checkName(ctx context.Context, addr string) error {
	if !s.identity.named || s.ID() != 0 {
		return nil
	}
	return s.AskMember(ctx, addr).Err
}

// Choose has the client choose its group, unless it has, or knows its name.
func (s Set) Choose(ctx context.Context) {
	s.identity.asking.Lock()
	defer s.identity.asking.Unlock()
	if s.identity.chosen.Load() == nil {
		s.survey(ctx)
	}
}

// Confirm makes sure of the group before an order: ErrGroupUnclear if the addresses show several. With most, most of
// them must also be known to be the group's. ErrNoLeader: no node has shown the group.
// A client that was sure once stays with its group.
func (s Set) Confirm(ctx context.Context, most bool) error {
	s.identity.asking.Lock()
	defer s.identity.asking.Unlock()
	c := s.identity.chosen.Load()
	if c != nil && c.most && len(c.others) == 0 {
		return nil
	}
	switch c = s.survey(ctx); {
	case c == nil:
		return ErrNoLeader
	case len(c.others) > 0:
		return ErrGroupUnclear.WithMsg("the addresses are of several groups: %s is of %v, and %s",
			c.address, c, strings.Join(c.others, ", "))
	case most && !c.most:
		return ErrGroupUnclear.WithMsg("%s is of %v, but most addresses are silent and none of its members", c.address, c)
	}
	return nil
}

// ID returns the settled id of the client's group, or 0.
func (s Set) ID() uint64 {
	if c := s.identity.chosen.Load(); c != nil && c.settled {
		return c.id
	}
	return 0
}

// Ref names the client's group and its newest generation for an order; nil if no node has shown the group.
func (s Set) Ref() *ledgerv1.GroupRef {
	c := s.identity.chosen.Load()
	if c == nil || c.name == "" {
		return nil
	}
	return &ledgerv1.GroupRef{Name: c.name, Id: s.ID(), Generation: s.Generations.newest.Load()}
}

// AskMember is Ask, but the answer of a node of another group is an error.
func (s Set) AskMember(ctx context.Context, addr string) nodes.Reply[*Node, *ledgerv1.StatusResponse] {
	r := s.Ask(ctx, addr)
	if c := s.identity.chosen.Load(); r.Err == nil && !c.has(r.Status) {
		r.Status, r.Err = nil, nodes.Explain(ErrWrongGroup.With("got", choiceOf(r)).With("want", c), addr)
	}
	return r
}
