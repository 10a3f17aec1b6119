package ledgerfaults

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
)

// earlierTerms is more than most clusters reach in their first rounds, so the earlier group's log looks newer.
const earlierTerms = 20

// foundEarlier runs a group of the same name, ids and addresses on other folders, and stops it for good.
func (c *group) foundEarlier(ctx context.Context) {
	for _, n := range c.nodes {
		own, name := n.Settings, "earlier-"+n.Name
		defer func() { n.Settings = own }()
		n.Settings = append(slices.Clone(own), "storePath="+filepath.Join(c.Dir, name))
		c.earlier = append(c.earlier, &faults.Process{
			Name: name, Bin: n.Bin, Log: filepath.Join(c.Dir, name+".log"), Debug: n.Debug, Settings: n.Settings,
		})
	}
	must.Do(c.Bootstrap(ctx, c.nodes))
	must.Do(c.Await(ctx, "the terms of the earlier group", func() bool {
		leader, term, ok := c.leader(ctx)
		if ok && term < earlierTerms { // one that fails is made again
			_, _ = ledgerv1.NewElectionServiceClient(c.conns[leader]).
				TransferLeadership(ctx, &ledgerv1.TransferLeadershipRequest{})
		}
		return term >= earlierTerms
	}))
	c.earlierLast = c.atRest(ctx)
	for _, n := range c.nodes {
		n.Kill()
	}
}

// intrude runs the earlier group's node in the place of a member, long enough to stand for election. It must neither
// get a leader nor change its log.
func (c *group) intrude(ctx context.Context, id int, lasts time.Duration) error {
	defer c.start(id)
	c.folders.Lock()
	defer c.folders.Unlock()
	c.nodes[id].Kill()
	p := c.earlier[id]
	if err := p.Start(); err != nil {
		return err
	}
	backoff.Sleep(ctx, max(lasts, 2*c.most))
	st := c.statuses(ctx)[id]
	p.Kill()
	if st != nil && (st.GetLeader() != "" || st.GetLastIndex() != c.earlierLast) {
		return errors.Join(fmt.Errorf("%s has taken part in the group: %v", p.Name, st), p.Death())
	}
	return p.Death()
}
