package main

import (
	"bytes"
	"context"
	"slices"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
)

// prove shows that each acknowledged append is stored exactly once, at the index that its client got, and that all three logs are equal.
func (g *group) prove(ctx context.Context) {
	step("Proof of the ledger")
	for _, n := range g.cluster.ledgers {
		all := readEntries(g.cluster.folder(n))
		must.Hold(int64(len(all)) == g.end+1,
			"%s has %d entries in its files, its last one should be %d", g.id(n), len(all), g.end)
		sum := sumOf(all)
		if g.sum == nil {
			g.sum = sum
		}
		must.Hold(bytes.Equal(sum, g.sum), "the entries in the files of %s differ", g.id(n))
		must.In(g.id(n), func() { g.checkLog(ctx, n) })
	}
	again := 0
	for _, e := range g.truncated {
		if n, err := numberOf(e.body); err == nil && g.load.acked[n] != 0 {
			again++
		}
	}
	say("%d appends acknowledged: each node has each exactly once, at the index that its client got", len(g.load.acked))
	say("%d of the %d truncated entries were such appends: their clients repeated them, and the new leader took each once", again, len(g.truncated))
	say("files of all three logs: %d entries, %d of them %s, SHA-256 over index, term and body %x...", g.end+1, g.end+1-int64(len(g.load.acked)),
		"without a body, which open a term", g.sum[:8])
}

// atRest waits until all nodes have the same log and know all of it to be committed.
func (g *group) atRest(ctx context.Context) {
	g.find(ctx, g.term)
	lead := g.cluster.awaitLedger(ctx, g.leader, "committing everything", func(st *ledgerv1.StatusResponse) bool {
		return st.GetCommittedIndex() == st.GetLastIndex()
	})
	g.end = lead.GetLastIndex()
	for _, n := range g.cluster.ledgers {
		g.cluster.awaitLedger(ctx, n, "having it all", func(st *ledgerv1.StatusResponse) bool {
			return st.GetCommittedIndex() == st.GetLastIndex() && st.GetLastIndex() == g.end
		})
	}
}

// checkLog reads the log of one node and compares it with what the clients got.
func (g *group) checkLog(ctx context.Context, node string) {
	c := ledgerv1.NewLedgerServiceClient(g.cluster.conns[node])
	seen := map[int][]int64{} // the indexes of each append
	for at := int64(0); at <= g.end; {
		r := must.Get(c.GetRange(ctx, &ledgerv1.GetRangeRequest{Index: at, Consistency: ledgerv1.Consistency_CONSISTENCY_LOCAL}))
		must.Hold(r.GetNextIndex() > at, "the log does not go on at %d", at)
		for _, e := range r.GetEntries() {
			if e.GetNoOp() {
				continue
			}
			n := must.Get(numberOf(e.GetBody()))
			must.Hold(bytes.Equal(e.GetBody(), appendBody(n)), "entry %d is not what append %d was", e.GetIndex(), n)
			seen[n] = append(seen[n], e.GetIndex())
		}
		at = r.GetNextIndex()
	}
	must.Hold(len(seen) == len(g.load.acked),
		"%d appends are stored, %d were acknowledged", len(seen), len(g.load.acked))
	for n, index := range g.load.acked {
		at := seen[n]
		fate := judge.Fate{Promise: judge.MustBeStored, Copies: len(at), Elsewhere: !slices.Contains(at, index)}
		must.Do(judge.Err(fate.Judge("append %d, acknowledged at %d and found at %v,", n, index, at)))
	}
}
