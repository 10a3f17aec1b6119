package console

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/consumer"
)

// Texts that would make an element and run a script if a page took them for HTML.
const (
	htmlBody = `</pre></td><script>window.marked=1</script><b class="marked">bold</b> &amp; "quoted"`
	htmlKey  = `"><img/class="marked"/src="x"/onerror="window.marked=1">`
	htmlTag  = `<i/class="marked">`
)

// shop is a cluster of two broker groups, a proxy and a ledger, with applications at work.
type shop struct {
	a, b    *cluster.Cluster
	proxy   string
	members cluster.Ledger
	// mended says that billing no longer fails on declined cards; recovered counts those that it has got since.
	mended    atomic.Bool
	recovered atomic.Int64
}

func openShop(t *testing.T) *shop {
	ctx, s := t.Context(), &shop{}
	start := func(name string, nodes int) *cluster.Cluster {
		l := newLauncher(t)
		l.Common = []string{"brokerName=" + name}
		c, err := l.Start(ctx, nodes, smallLog)
		must(t, err)
		for _, topic := range []string{"orders", "payments", "shipments", "returns"} {
			must(t, c.AddTopic(ctx, topic, "NORMAL"))
		}
		return c
	}
	s.a, s.b = start("broker-a", 3), start("broker-b", 2)
	l := newLauncher(t)
	s.proxy, s.members = l.Addr(), l.Ledger(l.Dir)
	l.Process("proxy", "proxy", "listen="+s.proxy,
		"storages="+named("broker-a", s.a.Addrs)+","+named("broker-b", s.b.Addrs),
		"configsyncs="+named("broker-a", s.a.SyncAddrs)+","+named("broker-b", s.b.SyncAddrs))
	must(t, l.Bootstrap(ctx, s.members))
	s.work(t)
	put(t, s.a, &client.Message{Topic: "returns", Body: []byte("for a consumer group without members")})
	awaitIndex(t, s.a, "orders")
	must(t, s.a.Await(ctx, "the queue of returns", func() bool {
		_, err := s.a.Config.Offsets().Reset(ctx, &config.ResetRequest{
			Group: "archive", Topic: "returns", To: &configsyncv1.ResetRequest_Earliest{Earliest: true},
		})
		return err == nil
	}))
	awaitIndex(t, s.b, "orders")
	return s
}

// work starts producers whose rate swings, a group that fails on some messages, and one that falls behind.
func (s *shop) work(t *testing.T) {
	for _, c := range []*cluster.Cluster{s.a, s.b} {
		consume(t, c, consumer.SharedOptions{
			Group: "billing", Topic: "orders", MaxAttempts: 1,
			Each: func(_ context.Context, m *consumer.Message) error {
				if m.GetMessage().GetTag() == "paid" {
					return nil
				}
				if !s.mended.Load() {
					return errors.New("declined")
				}
				s.recovered.Add(1)
				return nil
			},
		})
		consume(t, c, consumer.SharedOptions{
			Group: "analytics", Topic: "payments", Concurrency: 1,
			Each: func(ctx context.Context, _ *consumer.Message) error {
				backoff.Sleep(ctx, 200*time.Millisecond)
				return nil
			},
		})
		background(t, func(ctx context.Context) {
			producer := c.Client.Producer(client.ProducerOptions{})
			for i := 0; backoff.Sleep(ctx, time.Duration(40+20*math.Sin(float64(i)/90))*time.Millisecond); i++ {
				producer.Put(ctx, &client.Message{ // it may fail while nodes are down
					Topic: []string{"orders", "orders", "payments", "orders", "shipments"}[i%5], Tag: "paid",
					Keys: []string{fmt.Sprint("order-", 10000+i)},
					Body: fmt.Appendf(nil, `{"order":%d,"amount":%d.90,"currency":"EUR"}`, 10000+i, 9+i*37%180),
				})
			}
		})
	}
	put(t, s.a, &client.Message{
		Topic: "orders", Tag: htmlTag, Keys: []string{htmlKey}, Body: []byte(htmlBody),
		Properties: map[string]string{htmlTag: htmlKey},
	})
	for i, c := range []*cluster.Cluster{s.a, s.b, s.b} {
		put(t, c, &client.Message{
			Topic: "orders", Tag: "declined", Keys: []string{fmt.Sprint("card-", i)}, Body: []byte(`{"card":"expired"}`),
		})
	}
}

func node(addr string) string { return `.node[data-node="` + addr + `"]` }

func role(addr, role string) string {
	return "document.querySelector(" + js(node(addr)+`[data-role="`+role+`"]`) + ")"
}

func TestConsole(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	base, stop := serve(t, "--addr", s.proxy, "--ledger", strings.Join(s.members.Addrs(), ","), "--allow-changes")
	tab := newBrowser(t, base)
	for _, scene := range []struct {
		name string
		play func(*testing.T, *browser)
	}{
		{"pages", s.pages},
		{"HTML stays text", s.html},
		{"marks", s.marks},
		{"resend", s.resend},
		{"killed master", s.failover},
		{"events", s.events},
		{"nodes down", s.down},
		{"no master", s.noMaster},
	} {
		if !t.Run(scene.name, func(t *testing.T) { scene.play(t, tab.in(t)) }) {
			return
		}
	}
	tab.visit("/")
	stop()
	tab.awaitText("body", "The console does not answer")
}

func (s *shop) pages(t *testing.T, b *browser) {
	b.visit("/")
	b.awaitText("#verdict", "healthy")
	b.shows(`[data-figure="broker-a"]`, "master", "slave", "epoch 1", "in sync", "config sync leads", "failover ready")
	b.shows(`[data-figure="ledger"]`, "leader", "follower", "term")
	b.shows("#proxies", s.proxy)
	b.shows("#problems", "Sends work")
	b.await("8 nodes and 5 links",
		`document.querySelectorAll(".node").length === 8 && document.querySelectorAll(".wire:not(.broken)").length === 5`)
	b.follow(`.tab[href="/topics"]`)
	b.awaitText("tbody", "shipments")
	b.await("a rate", `Number(document.querySelector("tbody tr").cells[4].innerText) > 0`)
	b.await("26 orders", `document.querySelector("tbody tr").cells[3].innerText.replace(",", "") > 25`)
	b.shoot("topics")
	b.fill("[name=q]", "ORD")
	b.await("the filter", `document.querySelectorAll("tbody tr").length === 1`)
	b.follow("tbody a")
	b.awaitText("#groups", "billing")
	b.shows("main", "orders", "broker-a", "broker-b", "Messages in")
	b.shoot("topic")
	b.follow(".title .button")
	b.shows("tbody", "order-1", "EUR")
	newest := b.text("tbody")
	b.shoot("messages")
	b.follow("[rel=next]")
	if b.count("tbody tr") == 0 || b.text("tbody") == newest {
		t.Error("there is no second page of messages")
	}
	b.follow(`.tab[href="/groups"]`)
	b.awaitText("tbody", "analytics")
	b.follow(`a[href="/group?name=billing"]`)
	b.awaitText(".notice", "4 dead letters")
	b.shows("#members", "Go", "orders")
	b.shows("#queues", "broker-a/0", "broker-b/3")
	b.visit("/group?name=analytics")
	b.awaitText("#queues", "in flight")
	b.shoot("group")
	b.follow(`.tab[href="/dead-letters"]`)
	b.shows("tbody", "billing", "\t4\t0")
	b.follow(`.tab[href="/usage"]`)
	b.shows("tbody", "orders", "%DLQ%billing")
	b.follow(`a[href="/usage/clients"]`)
	b.shows("main", "No such client is connected")
	b.follow(`.tab[href="/nodes"]`)
	b.shows("main", s.a.Addrs[2], s.b.Addrs[1], "SYNC_MASTER", "priority")
	b.shoot("nodes")
}

func (s *shop) html(t *testing.T, b *browser) {
	isText := func(selector string, texts ...string) {
		t.Helper()
		b.shows(selector, texts...)
		if b.count(".marked") > 0 || eval[bool](b, `"marked" in window`) {
			t.Fatalf("%s has taken a message for HTML", eval[string](b, "location.href"))
		}
	}
	b.visit("/messages")
	b.fill("[name=topic]", "orders")
	b.fill("[name=key]", htmlKey)
	b.follow("#by-topic button")
	isText("tbody", htmlBody, htmlKey, htmlTag)
	b.follow("tbody a")
	isText("#body", htmlBody)
	isText("#keys", htmlKey)
	isText("#properties", htmlTag, htmlKey)
	b.shows("#states", "billing\tdead letter")
	b.shoot("message")
	id := b.text("h1 + p")
	b.visit("/messages")
	b.fill("[name=id]", id)
	b.follow("#by-id button")
	isText("tbody", "orders", "%DLQ%billing", htmlBody)
	b.visit("/dead-letters?group=billing")
	isText("tbody", htmlBody, htmlKey)
	b.visit("/resend?group=billing&all=1")
	isText("main", htmlKey)
	b.visit("/topics?q=" + url.QueryEscape(htmlKey))
	isText(".empty", htmlKey)
}

// marks: consumer groups that need attention are marked, and are no problem of the cluster.
func (s *shop) marks(_ *testing.T, b *browser) {
	b.visit("/")
	b.shows("#marks", "archive has no members", "The consumer group billing has")
	b.shows("#verdict", "healthy")
	b.follow(`.tab[href="/groups"]`)
	b.shows("tbody", "analytics\t", "billing new dead letters", "archive has lag, no members")
	b.shoot("groups")
	b.follow(`a[href="/groups?marked=1"]`)
	b.shows(".pager", "1–2 of 2")
	b.follow(`.tab[href="/dead-letters"]`)
	b.shows("tbody", "billing new dead letters")
	b.shoot("dead-letter-groups")
}

func (s *shop) resend(t *testing.T, b *browser) {
	s.mended.Store(true)
	recovered := func(n int64) {
		t.Helper()
		must(t, s.a.Await(t.Context(), "resent messages", func() bool { return s.recovered.Load() >= n }))
		if got := s.recovered.Load(); got != n {
			t.Fatalf("billing has got %d dead letters again, want %d", got, n)
		}
	}
	b.visit("/dead-letters?group=billing")
	b.press("#resend-ticked", 400, "No dead letter is ticked.")
	b.visit("/dead-letters?group=billing")
	b.click("tbody input")
	b.follow("#resend-ticked")
	b.shows("h1", "Resend 1 dead letter to billing?")
	b.follow("main .button") // Cancel
	b.shows("#counts", "4 waiting, 0 resent")
	b.press("tbody a", 200, "Dead letter of", "not resent")
	b.shoot("dead-letter")
	b.press("#resend", 200, "Resend 1 dead letter to billing?")
	b.follow("#confirm")
	b.shows("main", "1 dead letter resent.")
	recovered(1)
	b.follow("#back")
	b.follow("tbody a")
	if state := b.text("#dead"); state != "billing resent" || b.count("#resend") > 0 {
		t.Errorf("the dead letter's page says %q, or offers to resend it again", state)
	}
	b.follow("#dead a")
	b.shows("#counts", "3 waiting, 1 resent")
	b.shoot("dead-letters")
	b.follow("#resend-all")
	b.shows("h1", "Resend 3 dead letters to billing?")
	b.shoot("resend")
	b.follow("#confirm")
	b.shows("main", "3 dead letters resent.")
	recovered(4)

	// The flag --allow-changes allows the resend, and nothing else.
	b.visit("/topic?name=orders")
	b.shows("#how-to-delete", "tandemctl topic delete orders")
	for _, path := range []string{
		"/send", "/reset", "/topic/create", "/topic/change", "/topic/delete", "/group/create", "/group/change",
	} {
		if status := b.open(path); status != 403 {
			t.Errorf("%s: a console with --allow-changes answers %d", path, status)
		}
	}
	b.shows("main", "allows only these actions: resend", "--allow groups")

	readOnly := b.in(t)
	readOnly.base, _ = serve(t, "--addr", s.proxy)
	if status := readOnly.open("/resend?group=billing&all=1"); status != 403 {
		t.Errorf("a console without --allow-changes answers %d", status)
	}
	readOnly.shows("main", "read-only")
}

// failover kills the master while the page is open, and compares the page with `tandemctl status`.
func (s *shop) failover(t *testing.T, b *browser) {
	master, err := s.a.Ready(t.Context())
	must(t, err)
	victim := s.a.Nodes[master]
	b.visit("/")
	b.await("the master", role(victim.Addr, "master"))
	// follows checks how soon the page shows what `status` has printed.
	follows := func(what, page string, shown func(status string) bool) {
		t.Helper()
		var began time.Time
		must(t, s.a.Await(t.Context(), what, func() bool {
			began = time.Now()
			out, _ := tandemctl(t.Context(), "status", "--addr", strings.Join(s.a.Addrs, ",")).CombinedOutput()
			return shown(string(out))
		}))
		printed := time.Now()
		b.await(what, page)
		late := time.Since(printed)
		t.Logf("%s is on the page %v after `status` has printed it (that command took %v)", what,
			late.Round(time.Millisecond), printed.Sub(began).Round(time.Millisecond))
		if late > 2*time.Second {
			t.Errorf("%s: more than 2 s", what)
		}
	}
	faults.Kill(victim.Processes()...)
	follows("the killed master", role(victim.Addr, "down"), func(status string) bool {
		return strings.Contains(status, victim.Addr+"  not reached")
	})
	b.shoot("master-killed")
	follows("the next master", `document.querySelector('[data-figure="broker-a"] [data-role="master"]')`,
		func(status string) bool { return strings.Contains(status, "SYNC_MASTER, writable") })
	b.awaitText("#latest", "was elected because the master "+victim.Addr)
	b.awaitText(`[data-figure="broker-a"]`, "in sync\nlag")
	b.shows("#problems .bad .headline", "is down. Sends work. A second failure would stop them.")
	b.await("one problem", `document.querySelectorAll("#problems .item.bad").length === 1`)
	b.shows("#verdict", "1 problem")
	b.shows("#problems .bad > .remedy", "Start ")
	b.shoot("failover")
	eval[bool](b, `document.querySelector("#problems details").open = true`) // a click could miss on a live page
	b.shows("#problems .finding", "NO_QUORUM", "the storage is not reached")
	must(t, s.a.Heal())
	b.await("the old master as a slave", role(victim.Addr, "slave"))
	b.awaitText("#verdict", "healthy")
	b.shoot("replication")
}

// findings waits until the problems have these texts, also in their details.
func (b *browser) findings(texts ...string) {
	b.t.Helper()
	for _, text := range texts {
		b.await(text, `document.querySelector("#problems").textContent.includes(`+js(text)+`)`)
	}
}

// down stops a ledger member and freezes a slave, and then loses a broker group.
func (s *shop) down(_ *testing.T, b *browser) {
	b.visit("/")
	s.members[2].Kill()
	s.b.Nodes[1].Storage().Freeze(true)
	b.await("the ledger member", role(s.members[2].Addr, "down"))
	b.await("the frozen slave", role(s.b.Addrs[1], "down"))
	b.findings("ledger n2", "the ledger member is not reached", "broker-b node 1", "no answer")
	b.shoot("nodes-down")
	faults.Kill(append(s.b.Nodes[0].Processes(), s.b.Nodes[1].Processes()...)...)
	b.findings("no node of the broker group answers")
	b.awaitText(`[data-figure="broker-a"]`, "failover ready")
	b.visit("/messages?topic=orders")
	b.shows(".notice", "broker-b")
	b.shows("tbody", "broker-a/")
	b.visit("/topics")
	b.awaitText(".notice", "broker-b")
	b.shows("tbody", "orders")
	b.shoot("broker-group-down")
}
