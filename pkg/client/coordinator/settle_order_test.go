package coordinator

import (
	"slices"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/receipt"
)

func about(queue int32, offset int64, outcome configsyncv1.Outcome) *report {
	r := receipt.Receipt{Broker: "b", Group: "g", Topic: "t", QueueID: queue, QueueOffset: offset, Delivery: 1}
	return &report{Handle: r.Handle(7), Outcome: outcome}
}

func TestOnlyReportsThatDependOnACallWaitForIt(t *testing.T) {
	orderedBatch := about(0, 2, sent)
	orderedBatch.Terms = new(configsyncv1.LeaseRequest)
	for name, tc := range map[string]struct {
		first, second *report
		waits         bool
	}{
		"two acknowledgements":       {about(0, 1, acknowledged), about(0, 2, acknowledged), false},
		"sent and acknowledged":      {about(0, 1, sent), about(0, 1, acknowledged), false},
		"sent and given back":        {about(0, 1, sent), about(0, 1, returned), true},
		"postponed twice":            {about(0, 1, postponed), about(0, 1, postponed), true},
		"after an ordered batch":     {orderedBatch, about(0, 2, acknowledged), true},
		"the next ordered batch":     {about(0, 1, acknowledged), orderedBatch, true},
		"ordered, but another queue": {orderedBatch, about(1, 2, acknowledged), false},
	} {
		q := &reports{waiting: []*submission{{reports: []*report{tc.first}}}}
		first, _ := q.beginCall()
		independent := about(9, 1, acknowledged)
		q.waiting = []*submission{{reports: []*report{tc.second}}, {reports: []*report{independent}}}
		second, _ := q.beginCall()
		if slices.Contains(second.reports, tc.second) == tc.waits || !slices.Contains(second.reports, independent) {
			t.Errorf("%s: the second call has %v", name, second.reports)
		}
		if third, _ := q.beginCall(); third != nil || q.endCall(first) != tc.waits {
			t.Errorf("%s: a report does not wait exactly until the first call has ended", name)
		}
		if third, _ := q.beginCall(); (third != nil) != tc.waits {
			t.Errorf("%s: the third call is %v", name, third)
		}
	}
}

func TestAReportDoesNotOvertakeAHeldReportAboutItsMessage(t *testing.T) {
	q := &reports{waiting: []*submission{{reports: []*report{about(0, 1, postponed)}}}}
	q.beginCall()
	q.waiting = []*submission{
		{reports: []*report{about(0, 1, postponed), about(1, 1, postponed)}},
		{reports: []*report{about(1, 1, acknowledged)}},
	}
	if next, _ := q.beginCall(); next != nil {
		t.Errorf("%v are sent", next.reports)
	}
}
