package cli

import (
	"errors"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

const teamSecret = "a team's secret"

// otherTeam matches the names that no team of this file has a right on.
var otherTeam = regexp.MustCompile("salaries|payroll")

// securedStage is a broker that enforces rights. Its clients are root.
func securedStage(t *testing.T, bin string) *stage {
	l := cluster.NewLauncher(bin, t.TempDir())
	t.Cleanup(func() { l.Close() })
	s := &stage{t: t}
	l.Form = cluster.Broker
	s.must(l.Secure(cluster.Security{Rights: authz.Enforce}))
	g := l.Group(1, "mappedFileSizeCommitLog=16MiB", "mappedFileSizeConsumeQueue=200000")
	s.must(errors.Join(g.Heal(), g.Connect(t.Context(), time.Minute)))
	_, err := g.Ready(t.Context())
	s.must(err)
	co, err := coordinator.Dial(coordinator.Options{
		Storage: l.ClientOptions(g.Addrs...), Config: l.ConfigOptions(g.SyncAddrs...),
	})
	s.must(err)
	t.Cleanup(func() { co.Close() })
	s.groups, s.cos, s.addr = []*cluster.Cluster{g}, []*coordinator.Client{co}, g.Addrs[0]
	return s
}

// as is run for an account.
func (s *stage) as(account, line string, code int, texts ...string) {
	s.t.Helper()
	env := map[string]string{addrVar: s.addr, accountVar: account, secretVar: teamSecret}
	var r result
	s.await("the account in all services", func() bool {
		out, errOut := newSyncBuffer(), newSyncBuffer()
		a := &app{in: strings.NewReader(""), out: out, errOut: errOut, env: func(name string) string { return env[name] }}
		r = result{a.run(s.t.Context(), strings.Fields(line)), out.String(), errOut.String()}
		return !strings.Contains(r.err, "BAD_CREDENTIALS")
	})
	s.t.Logf("%s$ tandemctl %s\n%s%s", account, line, r.out, r.err)
	if r.code != code || !hasAll(r, texts) || otherTeam.MatchString(r.out+r.err) {
		s.t.Errorf("exit code %d; want %d, %q, and no name of another team", r.code, code, texts)
	}
}

// aTeamAndItsGroup has no right on the cluster. Its groups have also read the topic of another team.
func aTeamAndItsGroup(s *stage) {
	for name, grants := range map[string][]string{
		"owner": {"All Group:billing*", "Sub Topic:orders"}, "viewer": {"Get Group:billing", "Get Topic:orders"},
		"member": {"Sub Group:billing", "Sub Topic:orders"},
	} {
		account := &config.Account{Name: name, Rules: cluster.Grants(grants...)}
		s.must(s.groups[0].AddAccount(s.t.Context(), account, teamSecret))
	}
	s.topic("orders")
	s.topic("salaries")
	dead := s.put(0, text("orders", "", "an order"))
	s.put(0, text("salaries", "", "of salaries"))
	s.kill(0, 1, "billing", "orders")
	s.kill(0, 1, "payroll", "salaries")
	s.kill(0, 1, "billing-old", "salaries")
	s.take(0, 1, coordinator.Request{Group: "billing", Topic: "salaries", Tags: "*"})
	held := s.put(0, text("orders", "", "the next order"))
	s.take(0, 1, coordinator.Request{Group: "billing", Topic: "orders"})
	s.as("owner", "dlq resend --group billing-old --all", exitFailed, "a topic on which the account has no right")
	s.run("dlq resend --group billing-old --all --key-file "+s.groups[0].KeyFile(), exitOK, "%RETRY%billing-old_salaries")

	for _, account := range []string{"owner", "viewer"} {
		s.as(account, "group describe billing --all", exitOK, "a lag of 1 message", held, "the last, message "+dead)
		s.as(account, "dlq list", exitOK, "billing 1 0")
		s.as(account, "dlq list --group billing --since 1h", exitOK, dead, "an order")
		s.as(account, "dlq show --group billing "+dead, exitOK, "an order")
		s.teamPages(account, held)
	}
	s.as("owner", "group describe billing-old --all -o json", exitOK, `"resent":1`)
	s.as("owner", "dlq list --group billing-old", exitFailed, "access is denied")
	s.as("owner", "group describe other", exitFailed, "access is denied")
	s.as("owner", "dlq list --group other", exitFailed, "access is denied")
	s.as("member", "group describe billing", exitOK, held, "dead letters: 1")
	s.as("member", "dlq list --group billing", exitFailed, "access is denied")
	s.as("viewer", "dlq resend --group billing --all", exitFailed, "--action Update")
	s.as("owner", "dlq resend --group billing "+dead, exitOK, "1 0 0 %RETRY%billing_orders")
}

// teamPages looks at the group billing in the console.
func (s *stage) teamPages(account, held string) {
	out, _, stop := startCtl(s.t, s.addr, "console", "--listen", "127.0.0.1:0")
	defer stop()
	out.waitFor(s.t, "read-only")
	site := strings.TrimSuffix(regexp.MustCompile(`http://\S+`).FindString(out.String()), "/")
	jar, _ := cookiejar.New(nil)
	browser := &http.Client{Jar: jar}
	load := func(method, path, form string) string {
		req, _ := http.NewRequest(method, site+path, strings.NewReader(form))
		req.Header.Set("Origin", site)
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		resp, err := browser.Do(req)
		s.must(err)
		defer resp.Body.Close()
		page, _ := io.ReadAll(resp.Body)
		return string(page)
	}
	s.await("the login page", func() bool { return strings.Contains(load("GET", "/", ""), `name="secret"`) })
	load("POST", "/login", url.Values{"account": {account}, "secret": {teamSecret}}.Encode())
	for path, want := range map[string]string{"/group?name=billing": held, "/dead-letters?group=billing": "an order"} {
		if page := load("GET", path, ""); !strings.Contains(page, want) || otherTeam.MatchString(page) {
			s.t.Errorf("%s of %s lacks %s, or names another team:\n%s", path, account, want, page)
		}
	}
}
