package console

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/services/tandemctl/internal/traces"
)

// traceList is one of the lists of the page Traces.
type traceList struct{ Key, Name, Empty string }

var traceLists = []traceList{
	{"", "Recent", ""},
	{"slow", "Slowest", ""},
	{"failed", "Failed", "No trace has a failed span."},
	{"events", "Rare events", "No rare event, such as an election, has been traced."},
}

// tracesBody is the page with the lists of traces.
type tracesBody struct {
	listing

	Lists  []traceList
	Chosen traceList
	Rows   []traces.Trace
	Stats  traces.Stats
}

func (s *server) tracesPage(r *http.Request, _ *view) (page, error) {
	chosen := slices.IndexFunc(traceLists, func(l traceList) bool { return l.Key == r.FormValue("list") })
	body := tracesBody{Lists: traceLists, Chosen: traceLists[max(chosen, 0)], Stats: s.Traces.Stats()}
	key, query := body.Chosen.Key, strings.TrimSpace(r.FormValue("q"))
	found := slices.DeleteFunc(s.Traces.Recent(), func(t traces.Trace) bool {
		return key == "failed" && !t.Failed || key == "events" && !t.Rare || query != "" && !t.Matches(query)
	})
	if key == "slow" {
		slices.SortFunc(found, func(a, b traces.Trace) int { return cmp.Compare(b.Longest, a.Longest) })
	}
	body.Rows, body.listing = pageOf(r.URL, found)
	return page{Template: "traces", Title: "Traces", Every: listRefresh, Body: body}, nil
}

// spanName leaves out the package in the name of a gRPC call, so that the method fits into a narrow column.
func spanName(name string) string {
	if service, _, isCall := strings.Cut(name, "/"); isCall &&
		(strings.HasPrefix(service, "tandem.") || strings.HasPrefix(service, "apache.rocketmq.")) {
		name = name[strings.LastIndex(service, ".")+1:]
	}
	return visible(name)
}
