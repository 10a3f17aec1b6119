package console

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// row is a subject in a list.
type row struct {
	*subject

	RatePlot, LagPlot plot
	Marks             []admin.ConsumerNotice
}

// subjectList is the body of a list of topics or groups.
type subjectList struct {
	listing

	Rows       []row
	Sampled    bool
	Notices    []notice
	System     bool // the system's topics are listed too
	Marked     int  // consumer groups that have a mark
	OnlyMarked bool
	NoDead     bool // the account may not count dead letters
}

// list returns the page of the subjects that a request asks for, as a page of the console.
func (t *tables) list(r *http.Request, template, title string, all []*subject, rateTone tone, m *marks) page {
	body := subjectList{Sampled: t.sampled, Notices: t.failures, System: r.FormValue("system") != ""}
	body.Marked, body.OnlyMarked = len(m.Of), r.FormValue("marked") != ""
	body.NoDead = t.deadRows.forbidden()
	if t.groupsWithoutMembers >= maxIdleGroups {
		body.Notices = append(slices.Clone(body.Notices), notice{
			Reason: "The lag leaves out the consumer groups that have been idle longest.", Tone: toneWarn,
			Remedy: "`tandemctl group list --idle-for 30d` lists them, and `tandemctl offset lag` shows their lag",
		})
	}
	var shown []*subject
	shown, body.listing = list(r.URL, all)
	for _, s := range shown {
		rates, lags := spark(t.times, s.rates, rateTone), spark(t.times, s.lags, toneWarn)
		body.Rows = append(body.Rows, row{s, rates, lags, m.Of[s.Name]})
	}
	p := page{Template: template, Title: title, Every: listRefresh, Body: body}
	if !body.Sampled {
		p.Every = pictureRefresh
	}
	return p
}

// sampled returns the last tables of a view, or why it will have none.
func (v *view) sampled() (*tables, error) {
	if _, err := v.reached(); err != nil {
		return nil, err
	}
	return v.tables.Load(), nil
}

func topicsPage(r *http.Request, v *view) (page, error) {
	t, err := v.sampled()
	if err != nil {
		return page{Every: listRefresh}, err
	}
	all := t.topics
	if r.FormValue("system") == "" && !strings.HasPrefix(r.FormValue("q"), "%") {
		all = slices.DeleteFunc(slices.Clone(all), func(s *subject) bool { return system(s.Name) })
	}
	return t.list(r, "topics", "Topics", all, toneLead, &marks{}), nil
}

func groupsPage(r *http.Request, v *view) (page, error) {
	t, err := v.sampled()
	if err != nil {
		return page{Every: listRefresh}, err
	}
	all, m := t.groups, v.marks.Load()
	if r.FormValue("marked") != "" {
		all = slices.DeleteFunc(slices.Clone(all), func(s *subject) bool { return m.Of[s.Name] == nil })
	}
	return t.list(r, "groups", "Consumer groups", all, toneOK, m), nil
}

// topicBody is the page of one topic.
type topicBody struct {
	*subject

	Notices  []notice
	Charts   []plot
	Groups   []*subject // with their lag in this topic: those in use first, and then the largest
	Others   int64      // groups that are not listed
	Rows     []admin.In[*client.Queue]
	Pages    listing
	Settings table
	Marks    *marks

	Lite       []liteTable // of the lite groups with the largest lag
	LiteTopics int64
}

// shownLiteGroups bounds the lite groups whose most delayed lite topics the page of their parent topic shows.
const shownLiteGroups = 3

// liteTable is the most delayed lite topics of a lite group at a time.
type liteTable struct {
	*admin.LiteLag

	Group string
	At    time.Time
}

func topicPage(r *http.Request, v *view) (page, error) {
	t, err := v.sampled()
	if err != nil {
		return page{Every: listRefresh}, err
	}
	s := find(t.topics, r.FormValue("name"))
	if s == nil {
		return page{Every: listRefresh}, errdefs.Newf(errdefs.NotFound, "NO_SUCH_TOPIC", "no topic %q is known",
			r.FormValue("name")).WithRemedy("a new topic appears within seconds")
	}
	body := topicBody{subject: s, Notices: t.failures, Marks: v.marks.Load(), Charts: []plot{
		chart("Messages in", "/s", t.times, s.rates, toneLead),
		chart("Lag of all consumer groups", "", t.times, s.lags, toneWarn),
	}}
	k := topicSettings()
	body.Settings = k.show(k.sampled(t.topicRows, s))
	groups := subjects{}
	var lags []admin.In[*config.Lag]
	for _, broker := range s.Brokers {
		for _, q := range t.queueRows.rows[broker] {
			if q.GetTopic() == s.Name {
				body.Rows = append(body.Rows, admin.In[*client.Queue]{Broker: broker, Value: q})
			}
		}
		for _, l := range t.lagRows.rows[broker] {
			if l.GetTopic() == s.Name {
				g := groups.in(broker, l.GetGroup())
				g.Lag, g.use = g.Lag+admin.LagSum{}.Plus(l).Lag, max(g.use, usageOf(l))
				lags = append(lags, admin.In[*config.Lag]{Broker: broker, Value: l})
			}
		}
	}
	body.Rows, body.Pages = pageOf(r.URL, body.Rows)
	body.Groups = slices.SortedFunc(maps.Values(groups), func(a, b *subject) int {
		return cmp.Or(cmp.Compare(b.use, a.use), cmp.Compare(b.Lag, a.Lag), cmp.Compare(a.Name, b.Name))
	})
	body.Groups, body.Others = first(body.Groups)
	lite := admin.SumLiteLag(lags, t.lagRows.asked)
	for _, g := range body.Groups {
		if lite[g.Name] != nil && len(body.Lite) < shownLiteGroups {
			body.Lite = append(body.Lite, liteTable{lite[g.Name], g.Name, t.lagRows.asked})
		}
	}
	if strings.EqualFold(s.Kind, rocketmq.TypeLite) {
		body.LiteTopics = v.countLiteTopics(r.Context(), s.Name)
	}
	return page{Template: "topic", Title: s.Name, Every: listRefresh, Body: body}, nil
}

// countLiteTopics counts in the broker groups that answer soon. The page's notices name the others.
func (v *view) countLiteTopics(ctx context.Context, parent string) int64 {
	c, err := v.reached()
	if err != nil {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	n, _ := c.CountLiteTopics(ctx, parent)
	return n
}

// first returns as many rows as a page has, and the number of the others.
func first[T any](rows []T) ([]T, int64) {
	n := min(len(rows), pageSize)
	return rows[:n], int64(len(rows) - n)
}

// groupBody is the page of one consumer group.
type groupBody struct {
	*admin.GroupDescription

	Notices  []notice
	Charts   []plot
	Others   int64 // members that are not listed
	Pages    listing
	Settings table
	Topic    string     // the only topic of applications that it reads; else empty
	Delayed  *liteTable // nil unless it is a lite group
}

func onlyTopic(queues []admin.GroupQueue) (topic string) {
	for _, q := range queues {
		if system(q.Topic) {
			continue
		}
		if topic != "" && topic != q.Topic {
			return ""
		}
		topic = q.Topic
	}
	return topic
}

func groupPage(r *http.Request, v *view) (page, error) {
	c, err := v.reached()
	if err != nil {
		return page{Every: listRefresh}, err
	}
	d, err := v.servedBy(c, (*admin.BrokerStatus).CheckCoordinator).DescribeGroup(r.Context(), r.FormValue("name"))
	if d == nil {
		return page{Every: retryAfter(err)}, err
	}
	body := groupBody{GroupDescription: d, Notices: notices(err)}
	for _, f := range d.Findings {
		n := notice{Reason: visible(f.Text), Remedy: visible(f.Remedy), Tone: toneBad}
		if f.Notice {
			n.Tone = toneWarn
		}
		body.Notices = append(body.Notices, n)
	}
	t := v.tables.Load()
	s := cmp.Or(find(t.groups, d.Group), &subject{})
	body.Charts = []plot{chart("Consumed", "/s", t.times, s.rates, toneOK), chart("Lag", "", t.times, s.lags, toneWarn)}
	k := groupSettings()
	body.Settings, body.Topic = k.show(k.sampled(t.groupRows, s)), onlyTopic(d.Queues)
	if d.Lite != nil {
		body.Topic, body.Delayed = d.Lite.Parent, &liteTable{d.Lite, d.Group, d.At}
	}
	// On a page of many queues, those that wait are not to be missed.
	slices.SortStableFunc(d.Queues, func(a, b admin.GroupQueue) int { return cmp.Compare(min(b.Lag, 1), min(a.Lag, 1)) })
	d.Queues, body.Pages = pageOf(r.URL, d.Queues)
	d.Members, _ = first(d.Members)
	body.Others = int64(d.MemberCount - len(d.Members))
	return page{Template: "group", Title: d.Group, Every: listRefresh, Body: body}, nil
}
