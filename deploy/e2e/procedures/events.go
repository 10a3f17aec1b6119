package procedures

import (
	"context"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// promote makes a node the master, because a master is harder to remove than a slave.
func promote(name string) func(context.Context, *site) {
	return func(ctx context.Context, s *site) {
		if s.master(ctx) != name {
			must.Get(s.tandemctl(ctx, "promote --yes "+name+":10911"))
		}
	}
}

// loseMaster destroys mq-0. It is the master, and as the first of the nodes it would begin a new group as the master.
func loseMaster(ctx context.Context, s *site) { s.host("mq-0").replace(ctx) }

// loseTwoNodes leaves only the slave mq-1. The other slave goes first, and the master goes when mq-1 has caught up. So
// mq-1 has all that was confirmed, and the loss of a message needs no excuse.
func loseTwoNodes(ctx context.Context, s *site) {
	s.host("mq-2").replace(ctx)
	s.demandEqualLogs(ctx)
	loseMaster(ctx, s)
}

// loseLedgerMajority leaves node1 with an empty disk, and node2 with an outdated directory, as after a restore from a
// backup. Only the member that was added has all entries.
func loseLedgerMajority(ctx context.Context, s *site) {
	s.host("node2").crash()
	// The tails of LedgerLoad skip this entry. Its commit shows that node3 has all earlier ones.
	s.eventually(ctx, "an append without node2", func(ctx context.Context) {
		must.Get(s.tandemctl(ctx, "ledger append "+greeting))
	})
	s.host("node1").crash()
	s.host("node1").shell(ctx, "rm -r /var/lib/ledger/*", 0)
}
