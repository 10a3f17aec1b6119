package proxyfaults

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
)

// The account of the clients, with the secret that they have had since before the upgrade, and the next one.
const application, firstSecret, nextSecret = "shop", "12345678", "the next secret"

func credentialsOf(secret string) []string {
	return []string{"TANDEM_ACCESS_KEY=" + application, "TANDEM_SECRET_KEY=" + secret}
}

// playSecure takes a group of the last release, which has a cluster key, to this release's default, and from there to
// enforced rights and TLS on all ports, as the manual says.
func (r *run) playSecure(ctx context.Context) {
	round := func(rightsMode, tlsMode string) func() {
		return func() { r.round(ctx, cluster.Security{Rights: rightsMode, TLS: tlsMode}) }
	}
	for _, s := range []step{
		{"upgrade to the default of rights.mode", round("", "")},
		{"a new cluster key", func() { r.rotateKey(ctx) }},
		{"rights.mode audit", round(authz.Audit, "")},
		{"an account with the least grants", func() { r.grantUntilNothingIsDenied(ctx) }},
		{"rights.mode enforce", round(authz.Enforce, "")},
		{"tls.mode accept", round(authz.Enforce, grpcx.TLSAccept)},
		{"tls.mode dial", round(authz.Enforce, grpcx.TLSDial)},
		{"the clients get a new secret, and speak TLS", func() { r.rotateSecret(ctx) }},
		{"tls.mode require", round(authz.Enforce, grpcx.TLSRequire)},
		{"a new cluster key, with accounts", func() { r.rotateKey(ctx) }},
	} {
		r.Say("%s", s.name)
		s.do()
		r.awaitClients(ctx)
		r.Say("  sends confirmed: %d; failed: %d", r.history.Count("sent"), r.history.Count("unsent"))
	}
	r.audit(ctx)
	failed := r.history.Count("unsent")
	r.Check("secure: failed sends", failed, "0", failed == 0)
	r.checkEncrypted(ctx)
	r.revokeAndKill(ctx)
}

// round restarts all processes in turn with this tree's programs and these settings: the proxies first, and the master
// last.
func (r *run) round(ctx context.Context, s cluster.Security) {
	must.Do(r.Secure(s))
	master := must.Get(r.Ready(ctx))
	must.Do(r.Connect(ctx, 0))
	for _, n := range r.Nodes[:2] {
		if s.TLS == grpcx.TLSRequire {
			n.Set(cluster.Proxy, "allowPlainText=false")
		}
		if s.Rights == authz.Enforce && r.Form.Of(n.ID) == cluster.Services {
			restart(n.Process(cluster.Proxy))
			r.awaitClients(ctx)
		}
	}
	for i := range r.Nodes {
		n := r.Nodes[(master+1+i)%len(r.Nodes)]
		must.Do(n.Turn(r.Form, r.Bin))
		r.awaitClients(ctx)
	}
}

// awaitReports waits until every process reports what ok wants. It returns the reports.
func (r *run) awaitReports(
	ctx context.Context, what string, ok func(*config.ProcessRights) bool,
) (all []*config.ProcessRights) {
	r.await(ctx, what, func() bool {
		byInstance := map[string]*config.ProcessRights{}
		for _, addr := range r.SyncAddrs {
			some, _ := r.Config.Rights().Processes(ctx, addr, true) // The count below misses a node that fails.
			if some.GetSealedWithOtherKey() {
				return false
			}
			for _, p := range some.GetProcesses() {
				byInstance[p.GetService()+p.GetAddress()] = p
			}
		}
		all = all[:0]
		for _, p := range byInstance {
			all = append(all, p)
		}
		return len(all) >= 2*len(r.Nodes)+2 && !slices.ContainsFunc(all, func(p *config.ProcessRights) bool { return !ok(p) })
	})
	return all
}

// denials counts those of the application's account, once all processes have the accounts.
func (r *run) denials(ctx context.Context) (count int64) {
	r.awaitReports(ctx, "the accounts in all processes", func(p *config.ProcessRights) bool {
		return p.GetStatus().GetDocumentId() != ""
	})
	r.audit(ctx) // Meanwhile the reports catch up.
	all := r.awaitReports(ctx, "all processes", func(*config.ProcessRights) bool { return true })
	for _, p := range all {
		for _, d := range p.GetDenials() {
			if d.GetAccount() == application {
				count += d.GetCount()
			}
		}
	}
	return count
}

func (r *run) grantUntilNothingIsDenied(ctx context.Context) {
	var grants []string
	for _, g := range r.groups {
		grants = append(grants, "Pub,Sub Topic:"+g.Topic, "Sub Group:"+g.Name)
	}
	slices.Sort(grants)
	a := &config.Account{Name: application, Rules: cluster.Grants(slices.Compact(grants)...)}
	must.Do(r.AddAccount(ctx, a, firstSecret))
	before := r.denials(ctx)
	r.awaitClients(ctx)
	after := r.denials(ctx)
	r.Check("secure: calls that audit would have denied; of them after the grants", fmt.Sprint(after, "; ", after-before),
		"some; 0", before > 0 && after == before)
}

func (r *run) rotateSecret(ctx context.Context) {
	set := func(s *configsyncv1.SetSecret) {
		change := &configsyncv1.RightsChange_SetSecret{SetSecret: s}
		must.Do(r.ChangeRights(ctx, &config.RightsChange{Account: application, Change: change}))
	}
	set(&configsyncv1.SetSecret{Secret: nextSecret, KeepPrevious: true})
	r.awaitClients(ctx)
	r.load.pause(true)
	defer r.load.pause(false)
	r.audit(ctx) // No send is under way after it.
	r.load.Env = append(credentialsOf(nextSecret), "TANDEM_TLS=1", "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH="+r.Certificate())
	// The Python client cannot verify a certificate against a list of IP addresses, so it gets one for both proxies.
	both := must.Get(r.Link(r.Nodes[0].ProxyAddr, r.Nodes[1].ProxyAddr))
	for _, p := range r.load.Clients {
		if p.Name == "python" {
			p.Words[slices.Index(p.Words, r.endpoints[1])] = both.Addr()
		}
	}
	r.restartClients(ctx)
	set(&configsyncv1.SetSecret{})
}

// checkEncrypted adds whether the raw links have TLS.
func (r *run) checkEncrypted(ctx context.Context) {
	master := must.Get(r.Ready(ctx))
	encrypted := 0
	for _, s := range r.Status(ctx, master).GetSlaves() {
		if s.GetTls() {
			encrypted++
		}
	}
	r.Check("secure: raw links with TLS", encrypted, "2", encrypted == 2)
}

// revokeAndKill disables an account, and kills the master's node as soon as that is confirmed.
func (r *run) revokeAndKill(ctx context.Context) {
	const former = "former"
	disable := &configsyncv1.RightsChange_Update{Update: &configsyncv1.UpdateAccount{Disabled: new(true)}}
	master := must.Get(r.Ready(ctx))
	must.Do(r.AddAccount(ctx, &config.Account{Name: former}, firstSecret))
	must.Do(r.ChangeRights(ctx, &config.RightsChange{Account: former, Change: disable}))
	r.Say("kill -9 of node %d, the master", master)
	r.Nodes[master].Sync().Kill()
	must.Do(r.KillMaster(ctx, master))
	must.Do(r.Heal())
	r.awaitClients(ctx)
	var wrong []string
	for _, addr := range r.SyncAddrs {
		for _, c := range []struct {
			account, secret string
			want            error
		}{{application, nextSecret, nil}, {application, firstSecret, rights.ErrBadCredentials}, {former, firstSecret, rights.ErrBadCredentials}} {
			if err := r.logIn(ctx, addr, authz.Account(c.account, c.secret)); !errors.Is(err, c.want) {
				wrong = append(wrong, fmt.Sprintf("%s with %q at %s: %v", c.account, c.secret, addr, err))
			}
		}
	}
	r.None("secure: accounts and revocations that a change of the master has undone", wrong)
	r.audit(ctx)
}

func (r *run) logIn(ctx context.Context, addr string, credentials grpcx.Credentials) error {
	o := r.ConfigOptions(addr)
	o.Credentials = credentials
	c, err := config.Dial(o)
	if err != nil {
		return err
	}
	_, err = c.Rights().WhoAmI(ctx)
	return errors.Join(err, c.Close())
}
