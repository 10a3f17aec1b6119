package proxyfaults

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	authzv1 "github.com/tandemlog/tandem/gen/tandem/authz/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
)

// playRotation only rotates the cluster key, so no send may fail, and nothing may be stored or consumed twice.
func (r *run) playRotation(ctx context.Context) {
	r.audit(ctx)
	before := r.history.Repeats() // Classic consumers repeat messages when they first divide the queues.
	for range 3 {
		r.Say("a new cluster key")
		r.rotateKey(ctx)
	}
	r.audit(ctx)
	failed := r.history.Count("unsent")
	r.Check("rotation: failed sends", failed, "0", failed == 0)
	var duplicates []string
	for m, copies := range r.facts.Copies {
		if len(copies) > 1 {
			duplicates = append(duplicates, fmt.Sprint(m, copies))
		}
	}
	r.None("rotation: sends that are stored twice", duplicates)
	repeats := r.history.Repeats() - before
	r.Check("rotation: messages that are consumed again", repeats, "0", repeats == 0)
}

// rotateKey lists the new key last, then first, and then alone. No process is restarted. Each slave must replace its
// link, which it has opened with the old key, and the master must stay.
func (r *run) rotateKey(ctx context.Context) {
	master := must.Get(r.Ready(ctx))
	epochs, links := len(r.Status(ctx, master).GetEpochs()), make([]int64, len(r.Nodes))
	for i := range links {
		links[i] = r.Status(ctx, i).GetUpstream().GetConnects()
	}
	file := must.Get(os.ReadFile(r.KeyFile()))
	old, next := strings.TrimSpace(string(file)), rights.NewKey()
	for _, keys := range [][]string{{old, next}, {next, old}, {next}} {
		must.Do(r.SetKeys(keys...))
		r.awaitKeys(ctx)
		r.awaitClients(ctx)
	}
	for i, before := range links {
		r.await(ctx, fmt.Sprint("a new link of node ", i), func() bool {
			return i == master || r.Status(ctx, i).GetUpstream().GetConnects() > before
		})
	}
	r.awaitClients(ctx)
	elections := len(r.Status(ctx, must.Get(r.Ready(ctx))).GetEpochs()) - epochs
	r.Check(r.scene+": elections in the rotation to key "+r.Keys().IDs()[0], elections, "0", elections == 0)
}

// awaitKeys waits until every process has the keys of the file, and the first key has sealed the accounts, if any.
func (r *run) awaitKeys(ctx context.Context) {
	addrs := slices.Concat(r.Addrs, r.SyncAddrs, []string{r.Nodes[0].ProxyAddr, r.Nodes[1].ProxyAddr})
	if r.witness != nil {
		addrs = append(addrs, r.witness.Addr)
	}
	var status *authzv1.GuardStatus
	hasKeys := func(s *authzv1.GuardStatus) bool { return slices.Equal(s.GetKeyIds(), r.Keys().IDs()) }
	for _, addr := range addrs {
		guard := authzv1.NewGuardServiceClient(must.Get(r.Dial(addr)))
		r.await(ctx, "the keys at "+addr, func() bool {
			resp, _ := guard.Status(ctx, &authzv1.StatusRequest{}, grpc.WaitForReady(true)) // A failure has no keys.
			status = resp.GetStatus()
			return hasKeys(status)
		})
	}
	if status.GetMode() != authz.Protected {
		r.awaitReports(ctx, "the accounts' key", func(p *config.ProcessRights) bool { return hasKeys(p.GetStatus()) })
	}
}
