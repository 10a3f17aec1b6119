package app

import (
	"slices"
	"strings"
	"testing"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// shows reports whether a node has a series of a metric whose line contains a text.
func (s *testNode) shows(metric, text string) bool {
	return slices.ContainsFunc(servicetest.Metrics(s.t, s.app.env.DebugAddr()), func(line string) bool {
		return strings.HasPrefix(line, metric) && strings.Contains(line+"\n", text)
	})
}

// appendShared appends bodies in one request of a shared stream.
func appendShared(t *testing.T, s *testNode, bodies ...string) {
	t.Helper()
	request := &ledgerv1.AppendStreamRequest{Sequence: 1}
	for _, body := range bodies {
		request.Bodies = append(request.Bodies, []byte(body))
	}
	stream, err := s.ledger().AppendStream(t.Context())
	testkit.Must(t, err)
	for _, r := range []*ledgerv1.AppendStreamRequest{{Shared: true}, request} {
		testkit.Must(t, stream.Send(r))
		_, err = stream.Recv()
		testkit.Must(t, err)
	}
	testkit.Must(t, stream.CloseSend())
}

func TestHistogramsHaveAllAppendsAndFlushes(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		members int
		async   bool
	}{"three members": {3, false}, "one member": {1, false}, "async": {1, true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newGroup(t, tc.members, func(c *Config) {
				if tc.async {
					c.Flush = flushAsync
				}
			})
			startAll(g)
			l := leader(t, g)
			appendInAllWays(t, g, l)
			if !l.shows("ledger_append_duration_seconds_count", `result="committed"} 22`+"\n") {
				t.Error("the histogram lacks some of one append, one batch and 20 requests of a stream")
			}
			appendShared(t, l, "a", "b", "c")
			if !l.shows("ledger_append_duration_seconds_count", `result="committed"} 25`+"\n") {
				t.Error("the histogram lacks some of the three callers that have shared a request")
			}
			for _, s := range g {
				s.await("a flush in the histogram", func(*ledgerv1.StatusResponse) bool {
					return s.shows("ledger_log_flush_duration_seconds_count", "")
				})
			}
		})
	}
}
