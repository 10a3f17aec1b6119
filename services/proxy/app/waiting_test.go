package app

import (
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
)

// awaitGauge waits until the value of a metric fits.
func (r *rig) awaitGauge(name string, fits func(float64) bool) {
	r.t.Helper()
	r.must(r.broker.Await(r.ctx(), name, func() bool {
		for _, line := range servicetest.Metrics(r.t, r.env.DebugAddr()) {
			if strings.HasPrefix(line, name) {
				value, err := strconv.ParseFloat(line[strings.LastIndex(line, " ")+1:], 64)
				return err == nil && fits(value)
			}
		}
		return false
	}))
}

func TestParkedPullsTakeNoMemoryFromSends(t *testing.T) {
	t.Parallel()
	const pulls = 200
	r := newRig(t, "NORMAL")
	c := r.classic().join("TAG", "*")
	var answers []func() reply
	for range pulls {
		answers = append(answers, c.begin(11, pullFields(0, long), ""))
	}
	r.awaitGauge("proxy_waiting_memory", func(held float64) bool { return held >= pulls<<10 })
	r.awaitGauge("proxy_classic_memory", func(held float64) bool { return held < 64<<10 })
	c.put("x")
	for _, answer := range answers {
		if got := c.records(answer()); len(got) != 1 {
			t.Fatalf("a pull has got %d messages", len(got))
		}
	}
	c.nc.Close()
	r.awaitMetric("proxy_waiting_memory", 0)
}

func TestReceivesThatWaitKeepNoMessagesFromOthers(t *testing.T) {
	t.Parallel()
	const receives = 10
	r := newRig(t, "NORMAL", func(c *Config) { c.MaxReceives = 1 })
	var waiting errgroup.Group
	got := make([]received, receives)
	for i := range got {
		waiting.Go(func() (err error) { got[i], err = r.receive(&request{BatchSize: 1}); return err })
	}
	r.awaitGauge("proxy_waiting_memory", func(held float64) bool { return held >= (receives-1)*4<<10 })

	other := *r
	other.name = &v2.Resource{Name: r.name.GetName() + "-backlog"}
	r.must(r.broker.AddTopic(r.ctx(), other.name.GetName(), "NORMAL"))
	other.expectNothing()
	other.send(other.message("backlog", nil))
	other.take(1, &request{})

	for range receives {
		r.send(r.message("x", nil))
	}
	r.must(waiting.Wait())
	for _, one := range got {
		r.expect(v2.Code_OK)(one, nil)
	}
	r.awaitMetric("proxy_waiting_memory", 0)
}
