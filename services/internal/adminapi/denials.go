package adminapi

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	authzv1 "github.com/tandemlog/tandem/gen/tandem/authz/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
)

// ListDenials implements AccountService.
func (s accountService) ListDenials(
	ctx context.Context, req *adminv1.ListDenialsRequest,
) (*adminv1.ListDenialsResponse, error) {
	type response = adminv1.ListDenialsResponse
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		maxAge := req.GetMaxAge().AsDuration()
		if maxAge < 0 {
			return nil, errdefs.Invalid("max_age", "%v is negative", maxAge)
		}
		status, err := c.RightsStatus(ctx, s.otherServers, true)
		if err != nil {
			return nil, err
		}
		mayHaveACLs := func(p *config.ProcessRights) bool {
			return p.GetStatus() == nil || (&authz.Section{Mode: p.GetStatus().GetMode()}).On()
		}
		if !slices.ContainsFunc(status.Processes, mayHaveACLs) {
			return nil, config.ErrRightsOff.WithMsg("rights are off in all processes")
		}
		accounts := presentAccounts(ctx, c)
		all := slices.DeleteFunc(sumDenials(status.Processes, maxAge), accounts.allow)
		out := &response{Denials: fittingMessages(all)}
		out.OmittedDenials, out.Commands = int32(len(all)-len(out.GetDenials())), accounts.commandsFor(out.GetDenials())
		for _, p := range status.Problems {
			out.Findings = append(out.Findings, clusterFindingOf(p, nil, true))
		}
		out.Findings = fittingMessages(out.GetFindings())
		return out, nil
	})
}

// DeniedHost returns the IP address of a denial's last caller, or the zero value if it has none.
func DeniedHost(d *authzv1.Denial) netip.Addr {
	from, _ := netip.ParseAddrPort(d.GetAddress())
	return from.Addr()
}

// sumDenials makes one row of those that have the same cause and caller's host. The latest row comes first.
func sumDenials(processes []*config.ProcessRights, maxAge time.Duration) (all []*authzv1.Denial) {
	for _, p := range processes {
		all = append(all, p.GetDenials()...)
	}
	slices.SortStableFunc(all,
		func(a, b *authzv1.Denial) int { return b.GetLastTime().AsTime().Compare(a.GetLastTime().AsTime()) })
	rows := map[[5]string]*authzv1.Denial{}
	return slices.DeleteFunc(all, func(d *authzv1.Denial) bool {
		if maxAge > 0 && time.Since(d.GetLastTime().AsTime()) > maxAge {
			return true
		}
		key := [5]string{d.GetAccount(), d.GetAction(), d.GetResource(), d.GetReason(), DeniedHost(d).String()}
		row := rows[key]
		if row == nil {
			rows[key] = d
			return false
		}
		row.Count += d.GetCount()
		if d.GetFirstTime().AsTime().Before(row.GetFirstTime().AsTime()) {
			row.FirstTime = d.GetFirstTime()
		}
		return true
	})
}

// accountsByName has nil for a disabled account.
type accountsByName map[string]*rights.Identity

// presentAccounts returns no account if they cannot be read, so that all denials are shown.
func presentAccounts(ctx context.Context, c *admin.Cluster) accountsByName {
	ctx, cancel := forWarning(ctx)
	defer cancel()
	r, err := c.Rights(ctx)
	if err != nil {
		return nil
	}
	stored, _ := r.List(ctx, "")
	all := accountsByName{}
	for _, a := range stored {
		if all[a.GetName()] = nil; !a.GetDisabled() {
			all[a.GetName()] = rights.IdentityOf(
				&rights.Account{Name: a.GetName(), Super: a.GetSuper(), Rules: converted(a.GetRules(), ruleOf)})
		}
	}
	return all
}

// isOfUnsignedRoute reports whether a denial is about a request for a route without credentials.
func isOfUnsignedRoute(d *authzv1.Denial) bool {
	return d.GetAction() == rights.List.String() && (d.GetReason() == rights.ErrNoCredentials.Reason ||
		d.GetReason() == rights.ErrDenied.Reason && d.GetAccount() == rights.Anonymous)
}

// decide decides about a denied call again. A call that no rule can allow gets the zero value.
func (all accountsByName) decide(d *authzv1.Denial) rights.Decision {
	var id *rights.Identity
	if isOfUnsignedRoute(d) {
		id = all[rights.Anonymous]
	} else if d.GetReason() == rights.ErrDenied.Reason {
		id = all[d.GetAccount()]
	}
	action, invalidAction := rights.ParseActions(d.GetAction())
	topic, isTopic := strings.CutPrefix(d.GetResource(), "Topic:")
	on, invalidResource := rights.ParseResource(d.GetResource())
	switch {
	case id == nil || invalidAction != nil:
	case action == rights.List && isTopic:
		return id.DecideRoute(DeniedHost(d), topic)
	case invalidResource == nil:
		return id.Decide(DeniedHost(d), action, on)
	}
	return rights.Decision{}
}

// allow reports whether a call that was denied would pass now.
func (all accountsByName) allow(d *authzv1.Denial) bool { return all.decide(d).Allowed }

// commandsFor returns a list that may be pasted as it is. So besides the rule for unsigned routes, it has only commands
// that grant a right on one name.
func (all accountsByName) commandsFor(denials []*authzv1.Denial) (commands []string) {
	add := func(command string) {
		if !slices.Contains(commands, command) {
			commands = append(commands, command)
		}
	}
	anonymous, exists := all[rights.Anonymous]
	for _, d := range denials {
		_, command, _ := strings.Cut(d.GetRemedy(), " with: ")
		on, invalid := rights.ParseResource(d.GetResource())
		exact := invalid == nil && (on.IsName() && on.String() == d.GetResource() || on.Kind == rights.ClusterKind)
		switch {
		case !isOfUnsignedRoute(d):
			if exact && strings.HasPrefix(command, "tandemctl rights grant ") {
				add(command)
			}
		case !exists:
			add(rights.CreateAnonymousCommand)
			add(rights.GrantRoutesCommand)
		case anonymous != nil && !all.decide(d).Excepted(): // Otherwise somebody has denied it on purpose.
			add(rights.GrantRoutesCommand)
		}
	}
	return commands
}
