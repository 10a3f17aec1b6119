package console

import (
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

// TestACL runs its parts one after the other, so that on two cores TestConsole, which takes longest, starts at once.
func TestACL(t *testing.T) {
	t.Parallel()
	t.Run("login", testLogin)
	t.Run("actions", testActions)
	t.Run("usage", testUsage)
}

// testLogin: with rights on, a visitor sees what their account may see, although the console was started with the
// cluster key, callers without credentials have an account, and another visitor has seen more.
func testLogin(t *testing.T) {
	ctx, l := t.Context(), newLauncher(t)
	l.Form = cluster.Broker
	must(t, l.Secure(cluster.Security{Rights: "enforce"}))
	c, err := l.Start(ctx, 1, smallLog)
	must(t, err)
	const secret = "a-secret-of-this-test"
	must(t, c.AddAccount(ctx, &config.Account{Name: "admin", Super: true}, secret))
	must(t, c.AddAccount(ctx, &config.Account{Name: "shop", Rules: cluster.Grants("Get,List,Sub Topic:orders")}, secret))
	must(t, c.AddAccount(ctx, &config.Account{Name: "anonymous", Rules: cluster.Grants("All *")}, ""))
	for _, topic := range []string{"salaries", "orders"} {
		must(t, c.AddTopic(ctx, topic, "NORMAL"))
		put(t, c, &client.Message{Topic: topic, Body: []byte("body of " + topic)})
	}
	// The storage gets the accounts, and shows a message, a moment after the answer.
	o := c.ClientOptions(c.Addrs...)
	o.Credentials = authz.Account("shop", secret)
	shop, err := client.Dial(ctx, o)
	must(t, err)
	defer shop.Close()
	must(t, c.Await(ctx, "the message of shop", func() bool {
		queues, _ := shop.Reader().Queues(ctx, "orders")
		return slices.ContainsFunc(queues, func(q *client.Queue) bool { return q.GetMaxQueueOffset() > 0 })
	}))
	base, _ := serve(t, "--addr", c.Nodes[0].ProxyAddr, "--key-file", l.KeyFile(), "--otlp-listen=127.0.0.1:0")
	b := newBrowser(t, base)
	logIn := func(account, secret string) int {
		b.fill("[name=account]", account)
		b.fill("[name=secret]", secret)
		return b.follow("main button")
	}

	b.visit("/topics")
	b.awaitText("h1", "Log in")
	if status := logIn("admin", "wrong"); status != 403 {
		t.Errorf("a wrong secret: status %d", status)
	}
	b.shows(".notice", "wrong")
	b.shoot("login")
	logIn("admin", secret)
	b.awaitText("tbody", "salaries")
	b.shows("#account", "admin")
	if cookies := eval[string](b, "document.cookie"); cookies != "" {
		t.Errorf("a script can read %q", cookies)
	}
	b.visit("/message?offset=0")
	b.shows("#body", "body of salaries")
	b.visit("/")
	b.awaitText("#verdict", "healthy")
	b.shoot("logged-in")
	b.visit("/traces")
	b.shows("main", "No trace has arrived")
	b.follow(".visitor button")
	b.visit("/topics")
	b.shows("h1", "Log in")

	logIn("shop", secret)
	b.awaitText("tbody", "orders")
	b.visit("/messages?topic=orders")
	b.shows("tbody", "body of orders")
	for _, path := range []string{"/", "/topics?system=1", "/groups", "/dead-letters", "/message?offset=0"} {
		b.open(path)
		if strings.Contains(b.text("body"), "salaries") {
			t.Errorf("%s shows the topic of another account:\n%s", path, b.text("body"))
		}
	}
	b.open("/messages?topic=salaries")
	if b.count("tbody tr") > 0 || b.count(".notice") == 0 {
		t.Errorf("a search without the right shows:\n%s", b.text("body"))
	}
	if status := b.open("/dead-letters?group=payroll"); status != 403 {
		t.Errorf("dead letters without the right: status %d", status)
	}
	b.shows(".notice", "shop lacks", "Group:payroll", "tandemctl rights grant")
	b.shoot("denied")
	b.open("/traces")
	b.shows(".notice", "only administrators")
	b.visit("/topics")
	gone := &configsyncv1.RightsChange_Delete{Delete: &configsyncv1.DeleteAccount{}}
	must(t, c.ChangeRights(ctx, &config.RightsChange{Account: "shop", Change: gone}))
	b.awaitText("h1", "Log in")
}
