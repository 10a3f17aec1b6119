package console

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/durationpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

func request(target string) *http.Request { return httptest.NewRequest(http.MethodGet, target, nil) }

// after returns the tables 10 s later, when broker group a has stored so many messages and a group lags behind them.
func (t *tables) after(stored, lag int64, fails error) *tables {
	now, n := time.Unix(1, 0), &tables{}
	if t.sampled {
		now = now.Add(10 * time.Second)
	}
	if len(t.times) > 0 {
		now = t.times[len(t.times)-1].Add(10 * time.Second)
	}
	queues := []admin.In[*client.Queue]{{Broker: "a", Value: &client.Queue{Topic: "t", MaxQueueOffset: stored}}}
	lags := []admin.In[*config.Lag]{{Broker: "a", Value: &config.Lag{Topic: "t", Group: "g", MaxOffset: stored, Lag: lag}}}
	if fails != nil {
		queues, lags, fails = nil, nil, &admin.PartialError{Failed: []*admin.BrokerError{{Broker: "a", Err: fails}}}
	}
	n.queueRows = t.queueRows.next(queues, fails, []string{"a"}, now)
	n.lagRows = t.lagRows.next(lags, fails, []string{"a"}, now)
	n.sum(t, now)
	return n
}

func TestRates(t *testing.T) {
	down := errdefs.New(errdefs.Unavailable, "DOWN", "down")
	// What was there at the start is no traffic, an outage is no peak, and a truncation is no negative rate.
	s := new(tables).after(5000, 100, nil).after(5100, 150, nil).after(0, 0, down)
	s = s.after(5500, 150, nil).after(5400, 50, nil)
	topic, group := find(s.topics, "t"), find(s.groups, "g")
	for name, c := range map[string][2]series{
		"in":  {topic.rates, {10, 0, 20, 0}},
		"out": {group.rates, {5, 0, 20, 0}},
		"lag": {group.lags, {150, 150, 150, 50}},
	} {
		if !slices.Equal(c[0], c[1]) {
			t.Errorf("%s: got %v, want %v", name, c[0], c[1])
		}
	}
	s = s.after(0, 0, errdefs.New(errdefs.PermissionDenied, "DENIED", "denied"))
	if len(s.topics)+len(s.groups) > 0 {
		t.Errorf("after a denial there are still %v and %v", s.topics, s.groups)
	}
	if s = s.after(9000, 0, nil); find(s.topics, "t").Rate != 0 {
		t.Error("what was stored during a denial counts as traffic")
	}
}

func TestPlotsAreBounded(t *testing.T) {
	s := new(tables).after(0, 0, nil).after(10, 5, nil)
	first := find(s.groups, "g")
	for range 2 * keptSamples {
		s = s.after(10, 7, nil)
	}
	if topic := find(s.topics, "t"); len(s.times) != keptSamples || len(topic.lags) != keptSamples || topic.rates != nil {
		t.Errorf("%d times, %d lags, and the rates %v", len(s.times), len(topic.lags), topic.rates)
	}
	if !slices.Equal(first.lags, series{5}) {
		t.Errorf("later samples have changed an earlier one: %v", first.lags)
	}
}

func TestWhatIsSkippedOrRemovedIsNotConsumed(t *testing.T) {
	sampled := func(last *tables, second int64, l *config.Lag) *tables {
		n, now := &tables{}, time.Unix(second, 0)
		l.Group, l.MaxOffset = "g", 100
		n.lagRows = last.lagRows.next([]admin.In[*config.Lag]{{Broker: "a", Value: l}}, nil, []string{"a"}, now)
		n.sum(last, now)
		return n
	}
	s := sampled(&tables{}, 1, &config.Lag{Lag: 100})
	s = sampled(s, 2, &config.Lag{Lag: 90})
	s = sampled(s, 3, &config.Lag{Lag: 50, ResetEpoch: 7})
	s = sampled(s, 4, &config.Lag{Lag: 45, ResetEpoch: 7})
	s = sampled(s, 5, &config.Lag{Lag: 3, ResetEpoch: 7, Removed: 40})
	if want := (series{10, 0, 5, 2}); !slices.Equal(s.out.rates, want) {
		t.Errorf("the rates are %v, want %v", s.out.rates, want)
	}
}

func TestATopicWithoutATypeIsListedAsNormal(t *testing.T) {
	n, now := &tables{}, time.Unix(1, 0)
	n.topicRows = n.topicRows.next([]admin.In[*config.Topic]{
		{Broker: "a", Value: &config.Topic{Name: "plain"}},
		{Broker: "a", Value: &config.Topic{Name: "uneven", Attributes: map[string]string{attributeType: "FIFO"}}},
		{Broker: "b", Value: &config.Topic{Name: "uneven"}},
	}, nil, []string{"a", "b"}, now)
	if n.sum(&tables{}, now); n.topics[0].Kind != "normal" || n.topics[1].Kind != "fifo" {
		t.Errorf("the types are %q and %q", n.topics[0].Kind, n.topics[1].Kind)
	}
}

func TestText(t *testing.T) {
	for want, got := range map[string]string{
		"-123,456": count(-123456), "1,000": count(1000), "0.4": short(0.41), "12": short(12.4), "1k": short(999.7),
		"1.5M": short(1.5e6), "a\ufffdb␀": visible("a\u202eb\x00"), "ä": excerptOf([]byte("ää"), 3).Text,
		"/topic?name=%25DLQ%25a%7Cb": href("/topic", "name", "%DLQ%a|b", "q", ""),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if e := excerptOf([]byte{0xff, 0}, 64); !e.Binary || !strings.Contains(e.Text, "ff 00") {
		t.Errorf("bytes show as %+v", e)
	}
}

// FuzzInput: what a visitor or a producer can write is taken or refused, and a list always has a page.
func FuzzInput(f *testing.F) {
	for _, seed := range []string{"", "15m", "2026-01-31 14:00", "1000.3", "-1", "9223372036854775807", "ä\xff\x80"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		r := request("/?" + url.Values{"from": {text}, "page": {text}}.Encode())
		if _, err := messagePageOf(r); err != nil && statusOf(err) != 400 {
			t.Error(err)
		}
		if _, err := parseTime("since", text, time.Now()); err != nil && statusOf(err) != 400 {
			t.Error(err)
		}
		if rows, _ := pageOf(r.URL, make([]int, 2*pageSize)); len(rows) != pageSize {
			t.Errorf("a page of %d rows", len(rows))
		}
		if e := excerptOf([]byte(text), 5); e.Shown > 5 || !utf8.ValidString(e.Text) {
			t.Errorf("the excerpt %+v", e)
		}
	})
}

func TestGroupsInUseAreListedFirst(t *testing.T) {
	var rows []admin.In[*config.Lag]
	for name, activity := range map[string]*configsyncv1.GroupActivity{
		"abandoned": {Idle: durationpb.New(48 * time.Hour)}, "committing": {Idle: durationpb.New(time.Second)},
		"a-nightly": {Idle: durationpb.New(time.Hour)}, "imported": {NeverUsed: true}, "running": {HasMembers: true},
	} {
		rows = append(rows, admin.In[*config.Lag]{Broker: "a", Value: &config.Lag{Group: name, Activity: activity}})
	}
	s := &tables{}
	s.lagRows = s.lagRows.next(rows, nil, []string{"a"}, time.Now())
	s.sum(&tables{}, time.Now())
	shown, _ := list(request("/groups").URL, s.groups)
	var names []string
	for _, g := range shown {
		names = append(names, g.Name)
	}
	if got, want := strings.Join(names, " "), "running committing a-nightly abandoned imported"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestADeletedTopicLeavesTheList(t *testing.T) {
	n, now := &tables{}, time.Unix(1, 0)
	n.queueRows = n.queueRows.next([]admin.In[*client.Queue]{
		{Broker: "a", Value: &client.Queue{Topic: "deleted", MaxQueueOffset: 5, DeletedBelow: 5}},
		{Broker: "a", Value: &client.Queue{Topic: "again", MaxQueueOffset: 7, DeletedBelow: 5}},
	}, nil, []string{"a"}, now)
	if n.sum(&tables{}, now); len(n.topics) != 1 || n.topics[0].Name != "again" || n.topics[0].Messages != 2 {
		t.Errorf("the list has %d topics, and begins with %+v", len(n.topics), n.topics[0])
	}
}
