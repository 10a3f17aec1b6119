package console

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// searches: a search that finds nothing says why.
func (o *office) searches(t *testing.T, b *browser) {
	due := time.Now().Add(time.Hour).Truncate(time.Second)
	waiting := &client.Message{Topic: "orders", Keys: []string{"reminder"}, Body: []byte("in an hour")}
	put(t, o.Cluster, client.WithDeliveryTime(waiting, due))
	awaitIndex(t, o.Cluster, "orders")
	for query, want := range map[string]string{
		"topic=ordres":                  `there is no topic "ordres" in broker-a; did you mean "orders"?`,
		"id=7F000001":                   "No message has this id.",
		"topic=orders&key=remind":       "A key must match exactly.",
		"topic=orders&tags=none":        "The topic has no message with these tags.",
		"topic=orders&until=2001-01-01": "The topic has no message of this time.",
	} {
		b.visit("/messages?" + query)
		b.shows("main", want)
	}
	b.visit("/messages?topic=orders&key=reminder")
	b.shows("main", "has not entered the topic: not delivered yet", "in an hour")
	b.shoot("search-waiting")
	b.follow("tbody a")
	b.shows("#due", due.UTC().Format(time.DateTime))
	b.shoot("message-delayed")
	b.visit("/messages?id=" + strings.ToLower(b.text("h1 + p")))
	b.shows("tbody", "in an hour")
}

// content: a message's page shows what was sent.
func (o *office) content(t *testing.T, b *browser) {
	body := "\x1b[31mred " + strings.Repeat("and long ", 22_000) + "to its end"
	must(t, o.AddTopic(t.Context(), "logs", "NORMAL"))
	put(t, o.Cluster, &client.Message{
		Topic: "logs", Keys: []string{"long"}, Body: []byte(body), Properties: map[string]string{"note": "a   b"},
	})
	b.visit("/messages?topic=logs&key=long")
	b.press("tbody a", 200, "␛[31mred and long", "the first 64.0 KiB are shown")
	b.shows("#properties", "a   b")
	b.shoot("message-long")
	b.press("#all", 200, "to its end")
}

func (o *office) skipping(t *testing.T, b *browser) {
	_, err := o.Config.Offsets().Commit(t.Context(), &config.Offset{Group: "auditing", Topic: "orders"}, true)
	must(t, err)
	b.visit("/groups?q=auditing")
	b.await("a sample with the lag", `document.querySelector("tbody tr")?.cells[5].innerText === "5"`)
	b.enter("/reset?group=auditing&topic=orders", "to", "offset", "at", "99", "queue", "0")
	b.press("#review", 400, "The offset is beyond the end of the queue", "name an offset up to 5")
	b.shoot("reset-form")
	b.set("group", "audi ting", "to", "latest", "at", "", "queue", "")
	b.press("#review", 400, `The name has the character " " at position 4`)
	b.set("group", "auditing")
	b.follow("#review")
	b.press("#confirm", 200, "skips 5")
	b.visit("/groups?q=auditing")
	b.await("a sample after the reset", `document.querySelector("tbody tr").cells[5].innerText === "0"`)
	if b.count("tbody .spark.ok") > 0 { // A rate that has always been 0 has no plot.
		t.Errorf("the consumer group has consumed: %s", b.text("tbody"))
	}
}

func (o *office) deletion(t *testing.T, b *browser) {
	b.visit("/topic?name=logs")
	b.shoot("topic-actions")
	b.press("#delete", 200, "Delete a topic")
	b.press("#review", 200, "Delete the topic logs?", "Stored messages\t1")
	b.shoot("delete-question")
	o.wantCalls(t, 0, "DeleteTopic", "Topic:logs")
	b.press("#confirm", 200, "The topic logs is deleted.")
	b.back("You have confirmed this already.")
	b.shoot("question-answered")
	b.press("#confirm", 200, "The topic logs is deleted.")
	o.wantCalls(t, 1, "DeleteTopic", "Topic:logs")
	b.follow("#show")
	b.await("the list without the topic", "!"+textOf("tbody")+`.includes("logs")`)
	b.shows("tbody", "orders")
}

// back goes back in the browser's history, to a page that has a text.
func (b *browser) back(text string) {
	b.t.Helper()
	eval[bool](b, "(history.back(), true)")
	b.awaitText("main", text)
}

// noMaster leaves one slave of broker-a, which cannot elect itself. The nodes of broker-b are down already.
func (s *shop) noMaster(t *testing.T, b *browser) {
	master, err := s.a.Ready(t.Context())
	must(t, err)
	b.visit("/messages?topic=" + url.QueryEscape("%DLQ%billing"))
	deadLetter := eval[string](b, `document.querySelector("tbody a").getAttribute("href")`)
	b.visit("/")
	faults.Kill(append(s.a.Nodes[master].Processes(), s.a.Nodes[(master+1)%3].Processes()...)...)
	b.await("the killed master", role(s.a.Addrs[master], "down"))
	b.await("the killed slave", role(s.a.Addrs[(master+1)%3], "down"))
	b.visit(deadLetter) // The slave has its content.
	b.shows("#properties", "DLQ_ORIGIN_TOPIC")
	for _, path := range []string{"/resend?group=billing&all=1", "/dead-letters?group=billing"} {
		b.open(path)
		b.shows("main", "broker-a: the broker group has no master", "start the other nodes")
	}
	b.shoot("no-master")
}
