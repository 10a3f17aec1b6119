package group

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
)

// refreshTimeout bounds the question for new members, which the call that noticed them waits for.
const refreshTimeout = time.Second

// members are the addresses that a client was given, and those that the group has named since.
type members struct {
	seeds []string
	fixed bool // only the seeds are used

	asking sync.Mutex // one question for new members at a time
	mu     sync.Mutex // one change at a time
	known  atomic.Pointer[memberList]
}

// memberList is the newest list of members that any node has shown.
type memberList struct {
	generation *ledgerv1.Generation
	index      int64
	addresses  []string // the seeds, and then the members that are none of them
}

// addresses returns all that are known. They must not be changed.
func (m *members) addresses() []string {
	if known := m.known.Load(); known != nil {
		return known.addresses
	}
	return m.seeds
}

// answer is what every reply of LedgerService says about its group.
type answer interface {
	GetGeneration() *ledgerv1.Generation
	GetMembersIndex() int64
}

// isNews says whether an answer speaks of a newer list than the known one.
func (m *members) isNews(a answer) bool {
	if m.fixed || a.GetMembersIndex() == 0 {
		return false
	}
	known := m.known.Load()
	if known == nil {
		return true
	}
	order := Compare(a.GetGeneration(), known.generation)
	return order > 0 || order == 0 && a.GetMembersIndex() > known.index
}

// note takes the members of an answer over. Where it only shows that there are new ones, their node is asked for them.
func (m *members) note(ctx context.Context, conn grpc.ClientConnInterface, reply any) {
	a, ok := reply.(answer)
	if !ok || !m.isNews(a) {
		return
	}
	if list, ok := reply.(memberAnswer); ok {
		m.take(list)
		return
	}
	if !m.asking.TryLock() {
		return
	}
	defer m.asking.Unlock()
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	local := &ledgerv1.GetBoundsRequest{Consistency: ledgerv1.Consistency_CONSISTENCY_LOCAL}
	b, err := ledgerv1.NewLedgerServiceClient(conn).GetBounds(ctx, local)
	if err == nil { // else the next answer asks again
		m.take(b)
	}
}

type memberAnswer interface {
	answer
	GetMembers() []*ledgerv1.Member
}

func (m *members) take(a memberAnswer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.isNews(a) {
		return
	}
	list := &memberList{generation: a.GetGeneration(), index: a.GetMembersIndex(), addresses: slices.Clone(m.seeds)}
	for _, member := range a.GetMembers() {
		if addr := member.GetAddress(); nodes.CheckAddress(addr) == nil && !slices.Contains(list.addresses, addr) {
			list.addresses = append(list.addresses, addr)
		}
	}
	m.known.Store(list)
}

// Known returns the addresses that the set was made with, and then the addresses of members that were added since. They
// must not be changed.
func (s Set) Known() []string { return s.members.addresses() }
