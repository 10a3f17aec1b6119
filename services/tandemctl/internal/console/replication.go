package console

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/human"
)

// replication is the first page as of one status. It is not changed once it is made.
type replication struct {
	Name     string
	At       time.Time
	Verdict  chip
	Figures  []*figure
	Problems []notice
	proxies  *figure
	brokers  []admin.BrokerStatus
}

// Proxies returns the boxes of the proxies.
func (r *replication) Proxies() []*box { return r.proxies.boxes }

// Served reports whether there are broker groups, and none of them has a problem.
func (r *replication) Served() bool { return len(r.brokers) > 0 && r.Verdict.Tone == toneOK }

// blank is a picture without nodes, which says why.
func (r *replication) blank(verdict chip, problems ...notice) *replication {
	return &replication{
		Name: cmp.Or(r.Name, "Overview"), At: time.Now(), Verdict: verdict, Problems: problems, proxies: &figure{},
	}
}

// next draws a status. Nodes that are down keep the names and the places that they have in r.
func (r *replication) next(s *admin.Status) *replication {
	n := r.blank(chip{"healthy", toneOK})
	n.At, n.proxies, n.brokers = s.At, proxyFigure(s.Proxies), s.Brokers
	last := func(name string) *figure {
		if i := slices.IndexFunc(r.Figures, func(f *figure) bool { return f.Name == name }); i >= 0 {
			return r.Figures[i]
		}
		return &figure{}
	}
	for _, g := range s.Brokers {
		n.Figures = append(n.Figures, brokerFigure(g, last(g.Name), s.At))
		for _, storage := range g.Storages {
			n.Name = cmp.Or(storage.Status.GetCluster(), n.Name)
		}
	}
	if len(s.Ledger) > 0 {
		n.Figures = append(n.Figures, ledgerFigure(s.Ledger, last("ledger"), s.At))
	}
	n.list(s)
	return n
}

// list takes the problems, with those that are only notices last.
func (r *replication) list(s *admin.Status) {
	var notices []notice
	for _, p := range s.Problems {
		n := notice{Reason: p.Summary, Remedy: p.Remedy, Tone: toneBad}
		for _, f := range s.FindingsOf(p) {
			n.Findings = append(n.Findings, notice{Where: r.where(f), Reason: f.Reason, Remedy: f.Remedy})
		}
		if p.Notice {
			n.Tone = toneWarn
			notices = append(notices, n)
		} else {
			r.Problems = append(r.Problems, n)
		}
	}
	if len(r.Problems) > 0 {
		r.Verdict = chip{human.Plural(len(r.Problems), "problem"), toneBad}
	}
	r.Problems = append(r.Problems, notices...)
}

// where names the place of a problem as the picture does.
func (r *replication) where(p admin.Problem) string {
	for _, f := range r.Figures {
		if b := f.at(p.Address); b != nil && b.Name != "storage" && b.Name != "member" {
			return f.Name + " " + b.Name
		}
	}
	return strings.TrimSpace(p.Broker + " " + p.Address)
}

// tile is a figure of the whole cluster, which leads to its list.
type tile struct {
	Name, Value, Href string
	Plot              plot
}

func replicationPage(_ *http.Request, v *view) (page, error) {
	body := struct {
		*replication

		Tiles  []tile
		Marks  *marks
		Events *eventList // nil until they were asked for
	}{replication: v.replication.Load(), Marks: v.marks.Load(), Events: v.events.Load()}
	if t := v.tables.Load(); t.sampled {
		body.Tiles = []tile{
			{"Messages in", short(t.in.Rate) + "/s", "/topics?sort=rate", spark(t.times, t.in.rates, toneLead)},
			{"Consumed", short(t.out.Rate) + "/s", "/groups?sort=rate", spark(t.times, t.out.rates, toneOK)},
			{"Consumer lag", count(t.out.Lag), "/groups?sort=lag", spark(t.times, t.out.lags, toneWarn)},
		}
		if !t.deadRows.forbidden() {
			body.Tiles = append(body.Tiles, tile{"Dead letters", count(t.out.Dead), "/dead-letters", plot{}})
		}
	}
	return page{Template: "replication", Title: "Overview", Every: pictureRefresh, Body: body}, nil
}
