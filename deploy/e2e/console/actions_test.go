package console

import (
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

const officeSecret = "a-secret-of-this-test"

// office is a broker with ACL. The account ann may do everything without being Super, and vic may only look.
type office struct {
	*cluster.Cluster

	auditFile string
}

// enter opens a form, and sets its fields: names and values.
func (b *browser) enter(path string, fields ...string) {
	b.t.Helper()
	b.visit(path)
	b.set(fields...)
}

func (b *browser) set(fields ...string) {
	b.t.Helper()
	for pair := range slices.Chunk(fields, 2) {
		eval[string](b, fmt.Sprintf(`document.getElementById("field-%s").value = %s`, pair[0], js(pair[1])))
	}
}

// kept checks the values of a form's fields: names and values.
func (b *browser) kept(fields ...string) {
	b.t.Helper()
	for pair := range slices.Chunk(fields, 2) {
		if got := eval[string](b, `document.getElementById("field-`+pair[0]+`").value`); got != pair[1] {
			b.t.Errorf("the field %s has %q, want %q", pair[0], got, pair[1])
		}
	}
}

// press follows a button, and checks the status and the texts of the next page.
func (b *browser) press(button string, status int, texts ...string) {
	b.t.Helper()
	if got := b.follow(button); got != status {
		b.t.Fatalf("%s: status %d, want %d; the page:\n%s", button, got, status, b.text("body"))
	}
	b.shows("main", texts...)
	if b.count(".marked") > 0 {
		b.t.Fatalf("%s has taken a text for HTML", eval[string](b, "location.href"))
	}
}

// confirmFromBothOrigins answers the open question from a page of another origin, which must fail although the browser
// sends the session's cookie and the page knows the ticket. Then it gives the same answer from the console's own page.
// As a ticket works once, that success shows that the first answer has done nothing.
func (b *browser) confirmFromBothOrigins(texts ...string) {
	b.t.Helper()
	target := eval[string](b, `document.querySelector("main form").action`)
	ticket := eval[string](b, `document.querySelector("[name=ticket]").value`)
	form := fmt.Sprintf(`<form method="post" action="%s"><input name="ticket" value="%s">`+
		`<button id="forged" name="step" value="confirm">Go</button></form>`, html.EscapeString(target), ticket)
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "<!doctype html>", form)
	}))
	defer other.Close()
	defer other.CloseClientConnections()
	question := eval[string](b, `document.querySelector("main").innerHTML`)
	b.load(chromedp.Navigate(other.URL))
	if status := b.follow("#forged"); status != http.StatusForbidden {
		b.t.Fatalf("%s from another origin: status %d", target, status)
	}
	b.shows("body", "names another site")
	b.visit("/messages") // the browser keeps no copy of the question to go back to
	eval[string](b, `document.querySelector("main").innerHTML = `+js(question))
	b.press("#confirm", 200, texts...)
}

func (b *browser) logIn(account string) {
	b.t.Helper()
	b.visit("/topics")
	b.awaitText("h1", "Log in")
	b.fill("[name=account]", account)
	b.fill("[name=secret]", officeSecret)
	b.follow("main button")
}

// audited counts the lines of the audit log about an account, a method and a resource. Dry runs are left out.
func (o *office) audited(t *testing.T, event, account, method, resource string) (n int) {
	t.Helper()
	data, err := os.ReadFile(o.auditFile)
	must(t, err)
	for text := range strings.Lines(string(data)) {
		var l struct {
			Event, Account, Method, Resource string
			DryRun                           bool
		}
		must(t, json.Unmarshal([]byte(text), &l))
		if l.Event == event && l.Account == account && strings.Contains(l.Method, method) && l.Resource == resource &&
			!l.DryRun {
			n++
		}
	}
	return n
}

func (o *office) wantCalls(t *testing.T, want int, method, resource string) {
	t.Helper()
	if got := o.audited(t, "call", "ann", method, resource); got != want {
		t.Errorf("the audit log has %d calls %s of ann on %s, want %d", got, method, resource, want)
	}
}

// testActions plays each action: with the right, from another origin, and without the right.
func testActions(t *testing.T) {
	ctx, l := t.Context(), newLauncher(t)
	o := &office{auditFile: filepath.Join(l.Dir, "audit.jsonl")}
	l.Form, l.Common = cluster.Broker, []string{"rights.auditFile=" + o.auditFile}
	must(t, l.Secure(cluster.Security{Rights: "enforce"}))
	var err error
	o.Cluster, err = l.Start(ctx, 1, smallLog)
	must(t, err)
	must(t, o.AddAccount(ctx, &config.Account{Name: "ann", Rules: cluster.Grants("All *")}, officeSecret))
	must(t, o.AddAccount(ctx, &config.Account{Name: "vic", Rules: cluster.Grants("Get,List,Sub *")}, officeSecret))
	options := o.ClientOptions(o.Addrs...)
	options.Credentials = authz.Account("vic", officeSecret)
	vic, err := client.Dial(ctx, options)
	must(t, err)
	defer vic.Close()
	must(t, o.Await(ctx, "the accounts at the storage", func() bool {
		_, err := vic.Reader().Queues(ctx, "")
		return err == nil
	}))
	// The console's own cluster key must help no visitor.
	base, _ := serve(t, "--addr", o.Nodes[0].ProxyAddr, "--key-file", l.KeyFile(), "--allow", "all,delete")
	tab := newBrowser(t, base)
	tab.logIn("ann")
	for _, scene := range []struct {
		name string
		play func(*testing.T, *browser)
	}{
		{"topic", o.topic},
		{"consumer group", o.group},
		{"send", o.send},
		{"reset", o.reset},
		{"delayed messages and nodes", o.waiting},
		{"searches", o.searches},
		{"content", o.content},
		{"a reset is no consumption", o.skipping},
		{"delete", o.deletion},
		{"without the right", o.denied},
	} {
		if !t.Run(scene.name, func(t *testing.T) { scene.play(t, tab.in(t)) }) {
			return
		}
	}
}

func (o *office) topic(t *testing.T, b *browser) {
	b.press("#create", 200, "Create a topic")
	b.set("name", htmlKey, "write_queues", "1", "read_queues", "many", "window", "2h")
	b.press("#review", 400, "Name has the character", `Read queues cannot be "many"`, "from 1s to 1h")
	b.kept("name", htmlKey, "write_queues", "1", "read_queues", "many", "window", "2h")
	b.shoot("topic-form")
	b.set("name", "orders", "read_queues", "1", "window", "2m")
	b.press("#review", 200, "Create the topic orders?")
	o.wantCalls(t, 0, "CreateTopic", "Topic:orders")
	b.confirmFromBothOrigins("The topic orders is created")
	o.wantCalls(t, 1, "CreateTopic", "Topic:orders")
	b.follow("#show")
	b.shows("#settings", "NORMAL", "read and write", "2m")

	b.press("#change", 200, "Change a topic")
	b.set("type", "MIXED", "window", "5m")
	b.press("#review", 200, "Change the topic orders?", "Type\tNORMAL\tMIXED", "2m\t5m")
	b.shoot("topic-question")
	b.confirmFromBothOrigins("The topic orders is changed", "Type\tMIXED", "5m")
	o.wantCalls(t, 1, "UpdateTopic", "Topic:orders") // both attributes change together
}

func (o *office) group(t *testing.T, b *browser) {
	b.visit("/groups")
	b.follow("#create")
	b.set("name", "billing", "retry_max_times", "3")
	b.press("#review", 200, "Create the consumer group billing?")
	b.confirmFromBothOrigins("The consumer group billing is created")
	o.wantCalls(t, 1, "CreateSubscriptionGroup", "Group:billing")
	b.follow("#show")
	b.shows("#settings", "Retries\t3")
	b.follow("#change")
	b.set("consume_enable", "no")
	b.press("#review", 200, "will get no messages")
	b.confirmFromBothOrigins("May consume\tno", "Retries\t3")
	o.wantCalls(t, 1, "UpdateSubscriptionGroup", "Group:billing")
}

// end waits until the topic orders has so many messages, and fails if it has more.
func (o *office) end(t *testing.T, want int64) {
	t.Helper()
	var got int64
	must(t, o.Await(t.Context(), "the messages of orders", func() bool {
		if queues, _ := o.Client.Reader().Queues(t.Context(), "orders"); len(queues) == 1 {
			got = queues[0].GetMaxQueueOffset()
		}
		return got >= want
	}))
	if got != want {
		t.Errorf("orders has %d messages, want %d", got, want)
	}
}

func (o *office) send(t *testing.T, b *browser) {
	body := "\n" + htmlBody + "\n</textarea>"
	b.visit("/topic?name=orders")
	b.follow("#send")
	b.set("topic", "ordres", "body", body, "tag", htmlTag, "keys", htmlKey, "properties", "region=eu")
	b.press("#review", 400, `Topic "ordres" does not exist`)
	b.kept("body", body, "keys", htmlKey)
	b.shoot("send-form")
	b.set("topic", "orders")
	b.press("#review", 200, "Send this message to orders", htmlBody, htmlKey, "region=eu")
	b.press("#back", 200, "Send a test message")
	b.kept("body", body, "tag", htmlTag)
	b.follow("#review")
	b.confirmFromBothOrigins("The message is sent.", "broker-a/0, offset 0")
	b.shoot("sent")
	o.end(t, 1)
	o.wantCalls(t, 1, "Put", "Topic:orders")
	b.press("#show", 200, htmlBody, htmlTag, "TANDEM_TEST_MESSAGE")
	if got := eval[string](b, `document.getElementById("body").textContent`); got != body {
		t.Errorf("the body is %q, want %q", got, body)
	}
}

func (o *office) offset(t *testing.T) int64 {
	t.Helper()
	offsets, err := o.Config.Offsets().Query(t.Context(), "billing", "orders")
	must(t, err)
	return offsets[0].GetOffset()
}

func (o *office) reset(t *testing.T, b *browser) {
	for range 4 {
		put(t, o.Cluster, &client.Message{Topic: "orders", Body: []byte("paid")})
	}
	o.end(t, 5)
	_, err := o.Config.Offsets().Commit(t.Context(), &config.Offset{Group: "billing", Topic: "orders", Offset: 2}, true)
	must(t, err)
	b.visit("/group?name=billing")
	b.follow("#reset")
	b.kept("group", "billing", "topic", "orders")
	b.set("at", "yesterday")
	b.press("#review", 400, `Time or offset "yesterday" is no time`, "15m")
	b.set("at", "1d")
	b.press("#review", 200, "gets 2 messages again", "broker-a/0\t2\t0\trepeats 2")
	b.follow("#back")
	b.set("to", "latest", "at", "")
	b.press("#review", 200, "to the end?", "skips 3 messages")
	b.shoot("reset-question")
	if got := o.offset(t); got != 2 {
		t.Errorf("the preview has set the offset to %d", got)
	}
	b.confirmFromBothOrigins("The offsets of billing are reset.")
	if got := o.offset(t); got != 5 {
		t.Errorf("the offset is %d after the reset", got)
	}
	o.wantCalls(t, 1, "Reset", "Group:billing Topic:orders")
}

func (o *office) waiting(t *testing.T, b *browser) {
	put(t, o.Cluster, client.AsHalf(&client.Message{Topic: "orders", Body: []byte("undecided")}, "shop"))
	b.enter("/send?topic=orders", "body", "tomorrow", "delay", "1d")
	b.follow("#review")
	b.press("#confirm", 200, "waits for its time")
	b.follow(`.tab[href="/delayed"]`)
	b.shows("#timed", "1")
	b.shows("#transactions", "1")
	b.shoot("delayed")
	b.press("#timed-list", 200, "for orders", "tomorrow")
	b.visit("/delayed")
	b.press("#half-list", 200, "for orders", "undecided")
	b.follow(`.tab[href="/nodes"]`)
	b.shows("main", o.Nodes[0].Addr, "ACL\tenforce", "16.0 MiB")
}

func (o *office) denied(t *testing.T, b *browser) {
	b.follow(".visitor button")
	b.logIn("vic")
	for _, c := range []struct {
		path, lacks string
		fields      []string
	}{
		{"/topic/create", "Create on Topic:returns", []string{"name", "returns"}},
		{"/topic/change?name=orders", "Update on Topic:orders", []string{"perm", "r"}},
		{"/topic/delete?name=orders", "Delete on Topic:orders", nil},
		{"/group/create", "Create on Group:audit", []string{"name", "audit"}},
		{"/group/change?name=billing", "Update on Group:billing", []string{"consume_enable", "yes"}},
		{"/send?topic=orders", "Pub on Topic:orders", []string{"body", "forbidden"}},
	} {
		b.enter(c.path, c.fields...)
		b.press("#review", 200)
		b.press("#confirm", 403, "vic lacks "+c.lacks)
		b.kept(c.fields...)
	}
	b.enter("/reset?group=billing&topic=orders", "to", "earliest")
	b.press("#review", 403, "vic lacks Update on Group:billing")
	b.shoot("action-denied")
	if o.offset(t) != 5 || o.audited(t, "denial", "vic", "CreateTopic", "Topic:returns") != 1 {
		t.Error("the offset has changed, or the audit log lacks the denial")
	}
	o.end(t, 5)
}
