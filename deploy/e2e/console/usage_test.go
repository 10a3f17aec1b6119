package console

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rights"
)

// application sends messages of a size through a proxy until the end of the test.
func application(t *testing.T, proxy, token, id, topic string, size int) {
	conn, err := grpc.NewClient(proxy, grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	m := &v2.Message{
		Topic: &v2.Resource{Name: topic}, SystemProperties: &v2.SystemProperties{MessageId: "1"}, Body: make([]byte, size),
	}
	background(t, func(ctx context.Context) {
		ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+token, "x-mq-client-id", id,
			"x-mq-language", "JAVA", "x-mq-client-version", "5.0.7")
		for backoff.Sleep(ctx, 100*time.Millisecond) { // The console shows the refusals.
			v2.NewMessagingServiceClient(conn).SendMessage(ctx, &v2.SendMessageRequest{Messages: []*v2.Message{m}})
		}
	})
}

// testUsage: the console shows who fills the disk, who floods, and who has an old secret. A team sees only itself.
func testUsage(t *testing.T) {
	ctx, l := t.Context(), newLauncher(t)
	l.Form = cluster.Broker
	must(t, l.Secure(cluster.Security{Rights: "enforce"}))
	c, err := l.Start(ctx, 1, smallLog)
	must(t, err)
	const secret, next = "a-secret-of-this-test", "the-next-secret"
	must(t, c.AddAccount(ctx, &config.Account{Name: "admin", Super: true}, secret))
	for account, topic := range map[string]string{"shop": "orders", "analytics": "clicks"} {
		must(t, c.AddTopic(ctx, topic, "NORMAL"))
		must(t, c.AddAccount(ctx, &config.Account{Name: account, Rules: cluster.Grants("Pub Topic:" + topic)}, secret))
	}
	rotation := &configsyncv1.RightsChange_SetSecret{SetSecret: &configsyncv1.SetSecret{Secret: next, KeepPrevious: true}}
	must(t, c.ChangeRights(ctx, &config.RightsChange{Account: "shop", Change: rotation}))
	proxy := c.Nodes[0].ProxyAddr
	application(t, proxy, rights.Token("analytics", secret), "collector-7f9c@1@0@k3j2h1g0f9", "clicks", 20_000)
	application(t, proxy, rights.Token("shop", next), "checkout-5d2b@1@0@a1b2c3d4e5", "orders", 500)
	application(t, proxy, rights.Token("shop", secret), htmlTag, "orders", 100)
	application(t, proxy, rights.Token("shop", "wrong"), "cron-1@17@0@z9y8x7w6v5", "orders", 100)
	base, _ := serve(t, "--addr", proxy, "--key-file", l.KeyFile())
	b := newBrowser(t, base)
	logIn := func(account string) {
		b.visit("/usage")
		b.fill("[name=account]", account)
		b.fill("[name=secret]", secret)
		b.follow("main button")
	}

	logIn("admin")
	b.awaitText("tbody", "orders")
	b.awaitText("tbody tr", "clicks")
	b.shows("main", "estimates", "in 2 topics")
	b.shoot("usage-topics")
	b.follow(`a[href="/usage/accounts"]`)
	b.await("a rate", `Number(document.querySelector("tbody tr").cells[2].innerText) > 0`)
	b.shows("tbody tr", "analytics")
	b.shoot("usage-accounts")
	b.follow("tbody .pill")
	if b.shows("tbody", htmlTag, "previous"); b.count("tbody tr") != 1 || b.count(".marked") > 0 {
		t.Errorf("the clients with the previous secret are:\n%s", b.text("tbody"))
	}
	b.follow(`a[href="/usage/clients"]`)
	b.shows("tbody", "collector", "current", "previous", "invalid", "grpc JAVA 5.0.7", proxy)
	b.shoot("usage-clients")
	b.follow(".visitor button")

	logIn("shop")
	for path, own := range map[string]string{"/usage": "orders", "/usage/accounts": "shop", "/usage/clients": "checkout"} {
		b.visit(path)
		if b.shows("tbody", own); strings.Contains(b.text("main"), "clicks") || strings.Contains(b.text("main"), "analytics") {
			t.Errorf("%s shows another team:\n%s", path, b.text("main"))
		}
	}
}
