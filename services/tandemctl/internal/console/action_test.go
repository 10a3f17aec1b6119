package console

import (
	"html"
	"log"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/client/clienttest/configtest"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// desk is a console that allows everything, for the broker groups a and b. Both have the topic t.
type desk struct {
	t       *testing.T
	h       http.Handler
	c       *admin.Cluster
	a, b    *configtest.Group
	storage *clienttest.Storage
	log     strings.Builder
	view    *view
	shown   string // the address of the last form's answer
}

func newDesk(t *testing.T) *desk {
	d := &desk{t: t, a: configtest.Start(t, 1), b: configtest.Start(t, 1)}
	d.storage = clienttest.Start(t, clienttest.Options{})
	var err error
	d.c, err = admin.OpenAt(t.Context(), admin.Layout{Clustered: true, Brokers: []admin.Nodes{
		{Name: "a", Storages: []string{d.storage.Addr()}, ConfigSyncs: d.a.Addrs()}, {Name: "b", ConfigSyncs: d.b.Addrs()},
	}}, admin.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.c.Close() })
	topic := &config.Topic{Name: "t", ReadQueues: 4, WriteQueues: 4, Attributes: map[string]string{"own": "kept"}}
	if _, err = d.c.TopicTable().Create(t.Context(), topic, admin.ChangeOptions{}); err != nil {
		t.Fatal(err)
	}
	d.h = newServer(Options{Allow: allPermits, Log: log.New(&d.log, "", 0)}, func(login Login) *view {
		v := new(accounts).start(login)
		v.cluster.Store(d.c)
		d.view = v
		return v
	}).handler()
	return d
}

// post sends a form, checks the answer, and returns the form that says yes to it.
func (d *desk) post(path, form string, status int, texts ...string) (yes string) {
	d.t.Helper()
	w := call(d.h, "POST", path, form, "Origin", own)
	if w.Code != http.StatusSeeOther {
		d.t.Fatalf("%s %.80s: status %d, which would stay in the browser's history as a POST", path, form, w.Code)
	}
	d.shown = w.Header().Get("Location")
	w = call(d.h, "GET", d.shown, "")
	page := html.UnescapeString(w.Body.String())
	if w.Code != status {
		d.t.Errorf("%s %.80s: status %d, want %d\n%s", path, form, w.Code, status, page)
	}
	for _, text := range texts {
		if !strings.Contains(page, text) {
			d.t.Errorf("%s %.80s lacks %q:\n%s", path, form, text, page)
		}
	}
	if m := regexp.MustCompile(`name="ticket" value="(\w+)"`).FindStringSubmatch(page); m != nil {
		return "step=confirm&ticket=" + m[1]
	}
	return ""
}

func TestEachActionNeedsItsOwnPermit(t *testing.T) {
	paths := map[string]Permit{"/resend": Resend}
	for _, a := range actions() {
		paths[a.Path] = a.permit
	}
	for _, allowed := range allPermits {
		h := newServer(Options{Allow: Permits{allowed}}, new(accounts).start).handler()
		for path, needs := range paths {
			for _, method := range []string{"GET", "POST"} {
				if w := call(h, method, path, "", "Origin", own); (w.Code == 403) != (needs != allowed) {
					t.Errorf("%s %s with --allow %s: status %d", method, path, allowed, w.Code)
				}
			}
		}
	}
}

func TestBadInputNamesItsFieldAndStays(t *testing.T) {
	d := newDesk(t)
	const reset, send = "/reset group=g&topic=t&", "/send topic=t&body=x&"
	for request, want := range map[string][]string{
		"/reset topic=t&to=latest":                {"Consumer group is empty", `value="t"`},
		reset + "to=time":                         {"Time or offset is empty"},
		reset + "to=latest&at=2h":                 {"does not go with this choice", `value="2h"`},
		reset + "to=offset&at=first&queue=a/0":    {`"first" is no offset`},
		reset + "to=offset&at=7":                  {"Queue is empty"},
		reset + "to=earliest&queue=3":             {`Queue "3" is no queue`, "a/0"},
		reset + "to=sideways":                     {`Continue at cannot be "sideways"`},
		"/send topic=t":                           {"Body is empty"},
		"/send topic=t&body=%FF":                  {"Body is not UTF-8"},
		send + "properties=a":                     {`Properties have the line "a"`},
		send + "properties=a%3D1%0D%0Aa%3D2":      {`Properties have "a" twice`},
		send + "delay=5":                          {`Delay cannot be "5"`, `value="5"`},
		send + "broker=c":                         {`Broker group "c" takes no sends`, "write a or b"},
		"/topic/create name=t":                    {`Name "t" is taken`},
		"/topic/create name=n&write_queues=65536": {"Write queues cannot be", "from 1 to 65,535"},
		"/topic/delete name=":                     {"Topic is empty"},
		"/topic/create name=SCHEDULE_TOPIC_XXXX":  {`The name "SCHEDULE_TOPIC_XXXX" is reserved`},
		"/topic/create name=rmq_sys_wheel_timer":  {`The name "rmq_sys_wheel_timer" is reserved`},
		"/resend group=g":                         {"No dead letter is ticked."},
		"/topic/change name=t":                    {"no setting was changed"},
		"/group/create name=g&retry_max_times=-2": {`Retries cannot be "-2"`},

		"/send topic=t&body=" + strings.Repeat("%C3%A9", bodyBytes/2+1): {"Body has more than 64.0 KiB", "éé</textarea>"},
	} {
		path, form, _ := strings.Cut(request, " ")
		d.post(path, "step=review&"+form, 400, want...)
	}
}

func TestAChangeIsMadeOnceAndAsItWasAsked(t *testing.T) {
	d := newDesk(t)
	sent := make(chan string, 4)
	d.storage.OnPut(func(m *client.Message) (storagev1.PutStatus, error) {
		sent <- string(m.GetBody())
		return client.StatusOK, nil
	})
	d.post("/send", "step=confirm&topic=t&body=unasked", 409, "nothing was done")
	yes := d.post("/send", "step=review&topic=t&body=asked&properties=DEDUP_KEY%3Dk", 200, "has no effect")
	call(d.h, "GET", "/send?"+yes, "")
	d.post("/reset", yes, 409)
	d.post("/send", yes+"&body=altered", 200, "The message is sent.")
	d.post("/send", yes+"&body=asked", 200, "The message is sent.") // A second click shows the first one's result.
	if len(sent) != 1 || <-sent != "asked" || strings.Count(d.log.String(), `outcome="done"`) != 1 {
		t.Errorf("%d more messages were sent; the log: %s", len(sent), &d.log)
	}
}

func TestASecondClickWaitsForTheFirstOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, release, results := &question{}, make(chan struct{}), make(chan int, 2)
		click := func(n int) {
			got, _ := answerOnce(q, func() (int, error) { <-release; return n, nil })
			results <- got
		}
		go click(1)
		synctest.Wait()
		go click(2)
		close(release)
		if first, second := <-results, <-results; first != 1 || second != 1 {
			t.Errorf("the clicks show the results %d and %d", first, second)
		}
	})
}

func TestQuestionsAreBoundedAndExpire(t *testing.T) {
	var q questions
	var tickets []string
	now := time.Unix(0, 0)
	for range maxQuestions + 1 {
		tickets = append(tickets, q.add(&question{path: "/p"}, now))
	}
	if q.find("/p", tickets[0], now) != nil || q.find("/p", tickets[1], now.Add(questionLife)) == nil ||
		q.find("/p", tickets[2], now.Add(questionLife+1)) != nil || len(q.open) > 0 {
		t.Errorf("%d questions are open", len(q.open))
	}
}

func TestAFormChangesOnlyWhatWasEdited(t *testing.T) {
	d := newDesk(t)
	b, _ := d.c.Broker("b")
	tables, _ := b.Config()
	wider := &config.Topic{Name: "t", ReadQueues: 8}
	_, err := tables.Topics().Update(t.Context(), wider, []string{"read_queues"}, false, config.Condition{})
	if err != nil {
		t.Fatal(err)
	}
	form := url.Values{"step": {"review"}}
	inputs := regexp.MustCompile(`name="was\.(\w+)" value="([^"]*)"`)
	for _, m := range inputs.FindAllStringSubmatch(call(d.h, "GET", "/topic/change?name=t", "").Body.String(), -1) {
		form.Set(m[1], m[2])
		form.Set("was."+m[1], m[2])
	}
	form.Set("name", "t")
	form.Set("type", "DELAY")
	form.Set("window", "90s")
	d.post("/topic/change", d.post("/topic/change", form.Encode(), 200), 200, "a: 4\nb: 8", "is not recognised")
	found, _ := d.c.TopicTable().Get(t.Context(), "t")
	for _, in := range found {
		if a := in.Value.GetAttributes(); a["own"] != "kept" || a["message.type"] != "DELAY" || a["dedup.window"] != "90s" {
			t.Errorf("%s has the attributes %v", in.Broker, a)
		}
	}
}

func TestAResetOfSeveralBrokerGroups(t *testing.T) {
	d := newDesk(t)
	key := configtest.Key{Group: "g", Topic: "t"}
	for _, g := range []*configtest.Group{d.a, d.b} {
		g.SetEnd("t", 0, 2000)
		g.SetOffset(key, 500, 0)
	}
	const form = "step=review&group=g&topic=t&"
	yes := d.post("/reset", form+"to=offset&at=400&queue=b/0", 200, "gets 100 messages again")
	d.post("/reset", yes, 200)
	if a, b := d.a.Offset(key), d.b.Offset(key); a != 500 || b != 400 {
		t.Errorf("the offsets are %d and %d", a, b)
	}
	d.post("/reset", form+"to=time&at=2999-01-01T00:00:00Z", 200, "is in the future")
	yes = d.post("/reset", form+"to=latest", 200, "skips 3,100 messages")
	d.b.BeforeCall(func(*configtest.Node, string) error {
		return errdefs.New(errdefs.FailedPrecondition, "BROKEN", "it is broken")
	})
	d.post("/reset", yes, 200, "skips 1,500 messages", "it is broken", "The change is incomplete.")
	if d.post("/reset", form+"to=earliest", 409, "it is broken") != "" {
		t.Error("a preview that lacks a broker group can be confirmed")
	}
}

func FuzzForms(f *testing.F) {
	f.Add("topic=t&body=x&properties=a%3Db&delay=1d&name=n&window=2m&write_queues=4&retry_max_times=-1")
	f.Fuzz(func(t *testing.T, query string) {
		values, _ := url.ParseQuery(query)
		message, topic := newForm(sendAction().fields), newForm(topicSettings().create().fields)
		if message.take(values) != nil || topic.take(values) != nil {
			return
		}
		_, _, err := messageOf(message)
		if others := message.blame(err); len(others) > 0 {
			t.Errorf("no field is named: %v", others)
		}
		for _, s := range topicSettings().all {
			if others := topic.blame(s.set(topicSettings().named("t"), topic)); len(others) > 0 {
				t.Errorf("no field is named: %v", others)
			}
		}
	})
}

func TestAllLeavesDeletionsOut(t *testing.T) {
	for names, deletes := range map[string]bool{"all": false, "all,delete": true} {
		permits, err := ParsePermits(strings.Split(names, ","))
		if err != nil || !permits.Has(Topics) || permits.Has(Delete) != deletes {
			t.Errorf("--allow %s gives %s, %v", names, permits, err)
		}
	}
}
