package cli

import (
	"errors"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/internal/process/programtest"
)

func TestTheConsoleLendsItsKeyOnlyWhereThereAreNoAccounts(t *testing.T) {
	t.Parallel()
	bin := programtest.BinDir(t, "broker")
	for mode, wanted := range map[string]bool{authz.Protected: true, authz.Audit: false, authz.Enforce: false} {
		t.Run(mode, func(t *testing.T) {
			l := cluster.NewLauncher(bin, t.TempDir())
			t.Cleanup(func() { l.Close() })
			l.Form = cluster.Broker
			testkit.Must(t, l.Secure(cluster.Security{Rights: mode}))
			g := l.Group(1, "mappedFileSizeCommitLog=16MiB")
			testkit.Must(t, errors.Join(g.Heal(), g.Connect(t.Context(), time.Minute)))
			_, err := g.Ready(t.Context())
			testkit.Must(t, err)

			key := "--key-file=" + l.KeyFile()
			out, _, stop := startCtl(t, g.Addrs[0], "console", "--listen", "127.0.0.1:0", "--allow", "topics", key)
			defer stop()
			out.waitFor(t, "changes allowed")
			page := createTopicAt(t, regexp.MustCompile(`http://\S+`).FindString(out.String()), "orders")
			list := ctl(t, g.Addrs[0], "", "topic", "list", key)
			if list.code != exitOK || strings.Contains(list.out, "orders") != wanted {
				t.Errorf("the topics are %+v, after this page:\n%s", list, page)
			}
		})
	}
}

// createTopicAt takes the steps of a visitor who has not logged in, and returns the last page.
func createTopicAt(t *testing.T, console, name string) string {
	t.Helper()
	post := func(form url.Values) string {
		body := strings.NewReader(form.Encode())
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, console+"topic/create", body)
		testkit.Must(t, err)
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		req.Header.Set("Origin", strings.TrimSuffix(console, "/"))
		resp, err := http.DefaultClient.Do(req)
		testkit.Must(t, err)
		defer resp.Body.Close()
		page, err := io.ReadAll(resp.Body)
		testkit.Must(t, err)
		return string(page)
	}
	page := post(url.Values{"step": {"review"}, "name": {name}})
	if ticket := regexp.MustCompile(`name="ticket" value="(\w+)"`).FindStringSubmatch(page); ticket != nil {
		return post(url.Values{"step": {"confirm"}, "ticket": ticket[1:]})
	}
	return page
}

// The compose file's console has no key, and its proxy serves the admin API to everyone.
func TestAConsoleWithoutTheKeyShowsTheClientsIfItsProxyDoes(t *testing.T) {
	t.Parallel()
	bin := programtest.BinDir(t, "broker")
	for api, want := range map[string]int{"on": http.StatusOK, "auto": http.StatusForbidden} {
		t.Run(api, func(t *testing.T) {
			l := cluster.NewLauncher(bin, t.TempDir())
			t.Cleanup(func() { l.Close() })
			l.Form = cluster.Broker
			testkit.Must(t, l.Secure(cluster.Security{Rights: authz.Protected}))
			g := l.Group(1, "mappedFileSizeCommitLog=16MiB")
			g.Nodes[0].Set(cluster.Proxy, "adminAPI="+api)
			testkit.Must(t, errors.Join(g.Heal(), g.Connect(t.Context(), time.Minute)))
			_, err := g.Ready(t.Context())
			testkit.Must(t, err)
			s := &stage{t: t}
			s.await("the node's refusal, for which it must know the proxy", func() bool {
				return strings.Contains(ctl(t, g.Addrs[0], "", "usage", "clients").err, "needs the cluster key")
			})

			out, _, stop := startCtl(t, g.Nodes[0].ProxyAddr+","+g.Addrs[0], "console", "--listen", "127.0.0.1:0")
			defer stop()
			out.waitFor(t, "read-only")
			for _, path := range []string{"usage/accounts", "usage/clients"} {
				s.await("the page "+path, func() bool {
					resp, err := http.Get(regexp.MustCompile(`http://\S+`).FindString(out.String()) + path)
					testkit.Must(t, err)
					return resp.Body.Close() == nil && resp.StatusCode == want
				})
			}
		})
	}
}
