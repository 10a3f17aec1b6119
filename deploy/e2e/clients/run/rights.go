package run

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	authzv1 "github.com/tandemlog/tandem/gen/tandem/authz/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
)

const (
	traceTopic = "RMQ_SYS_TRACE_TOPIC"
	replyTopic = "DefaultCluster_REPLY_TOPIC"
	// secret is that of all accounts of a run.
	secret = "the secret of a test"
)

// rightsOnly are the scenarios that need rights.
var rightsOnly = []string{"err-secret", "err-right"}

// stemOf begins the names of a client's accounts, topics and groups.
func stemOf(c *clients.Client, layout string) string {
	return strings.TrimSuffix(c.Resource(layout, ""), "-")
}

// secure has a broker group enforce rights. The first is the home of the accounts.
func (s *site) secure(l *cluster.Launcher) {
	if len(s.groups) > 0 {
		l.Common = append(l.Common, "rights.home="+strings.Join(s.groups[0].SyncAddrs, ","))
	}
	must.Do(l.Secure(cluster.Security{Rights: authz.Enforce}))
}

// grants returns the least that each role of a client needs for its scenarios.
func grants(stem string, scenarios, brokers []string) map[string][]string {
	roles := map[string][]string{
		"producer": {"Pub Topic:" + stem + "-*"},
		"consumer": {"Sub Topic:" + stem + "-*", "Sub Group:" + stem + "-*"},
	}
	add := func(role string, texts ...string) { roles[role] = append(roles[role], texts...) }
	for _, scenario := range scenarios {
		switch scenario {
		case "retry-dlq", "lite-dead-letter": // only to read the dead letters
			add("consumer", "Sub Topic:%DLQ%"+stem+"-"+scenario)
		case "request-reply":
			add("consumer", "Pub Topic:"+replyTopic)
		case "trace": // Sub only to read the traces
			add("producer", "Pub Topic:"+traceTopic)
			add("consumer", "Pub,Sub Topic:"+traceTopic)
		case "admin":
			add("admin")
			add("operator", "Get Cluster:*", "Get,Create,Update,Delete Topic:"+stem+"-*",
				"Get,Create,Update,Delete Group:"+stem+"-*", "Delete Topic:%DLQ%"+stem+"-*")
			for _, name := range brokers { // sendMsgStatus
				add("operator", "Pub,Create Topic:"+name)
			}
		}
	}
	return roles
}

// createAccounts makes those of a client, and waits until all proxies have them.
func (s *site) createAccounts(ctx context.Context, stem string, scenarios []string) {
	home, req := s.groups[0], &configsyncv1.ChangeRightsRequest{}
	for role, texts := range grants(stem, scenarios, []string{"a", "b"}) {
		account := &config.Account{Name: stem + "-" + role, Super: role == "admin", Rules: cluster.Grants(texts...)}
		create := &configsyncv1.RightsChange_Create{Create: &configsyncv1.CreateAccount{Account: account, Secret: secret}}
		req.Changes = append(req.Changes, &config.RightsChange{Account: account.GetName(), Change: create})
	}
	if slices.Contains(scenarios, "pull") { // The Go client's pull consumer does not sign its requests for routes.
		account := &config.Account{Rules: cluster.Grants("List Topic:*")}
		create := &configsyncv1.RightsChange_Create{Create: &configsyncv1.CreateAccount{Account: account, SkipExisting: true}}
		req.Changes = append(req.Changes, &config.RightsChange{Account: rights.Anonymous, Change: create})
	}
	resp := must.Get(home.Config.Rights().Change(ctx, req))
	must.Do(home.Await(ctx, "the accounts at the proxies", func() bool {
		all, err := s.guards(ctx)
		return err == nil && !slices.ContainsFunc(all, func(g *authzv1.ListDenialsResponse) bool {
			return g.GetStatus().GetCounter() < resp.GetVersion().GetCounter()
		})
	}))
}

// guards returns what each proxy says of its rights.
func (s *site) guards(ctx context.Context) (all []*authzv1.ListDenialsResponse, _ error) {
	for _, n := range s.proxies {
		conn, err := grpcx.Dial(n.ProxyAddr, grpcx.ClientOptions{Credentials: authz.Root(s.groups[0].Keys())})
		if err != nil {
			return nil, err
		}
		resp, err := authzv1.NewGuardServiceClient(conn).ListDenials(ctx, &authzv1.ListDenialsRequest{})
		if err = errors.Join(err, conn.Close()); err != nil {
			return nil, err
		}
		all = append(all, resp)
	}
	return all, nil
}

// provoked matches the denials that scenarios ask for: their own names, the topics of a warm-up, and mqadmin's user.
var provoked = regexp.MustCompile(`-producer BAD_CREDENTIALS|-admin-user |-err-right$|Topic:(warm-up|no-such-topic|` +
	`bad name!|TBW102|SCHEDULE_TOPIC_XXXX)$`)

// judgeDenials checks that the grants have sufficed also for what clients do silently, and that each wrong secret is
// in the log of a proxy.
func (s *site) judgeDenials(ctx context.Context, layout string, impostors []string, report *rig.Report) {
	var unexpected []string
	for _, g := range must.Get(s.guards(ctx)) {
		for _, d := range g.GetDenials() {
			text := fmt.Sprint(d.GetAccount(), " ", d.GetReason(), " ", d.GetMethod(), " ", d.GetAction(), " ", d.GetResource())
			if !provoked.MatchString(text) {
				unexpected = append(unexpected, text)
			}
		}
	}
	report.None(layout+": denials that no scenario has asked for", unexpected)
	var lines []string
	for _, n := range s.proxies {
		log := must.Get(os.ReadFile(n.Process(cluster.Proxy).Log))
		lines = append(lines, strings.Split(string(log), "\n")...)
	}
	report.None(layout+": wrong secrets that are not logged", slices.DeleteFunc(impostors, func(account string) bool {
		return slices.ContainsFunc(lines, func(line string) bool {
			return strings.Contains(line, account) && strings.Contains(line, rights.ErrBadCredentials.Reason)
		})
	}))
	report.None(layout+": lines of a log with a secret", slices.DeleteFunc(lines, func(line string) bool {
		return !strings.Contains(line, secret) && !strings.Contains(line, "first-secret")
	}))
}
