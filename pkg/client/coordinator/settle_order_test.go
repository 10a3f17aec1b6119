package coordinator

import (
	"testing"
	"testing/synctest"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/receipt"
)

func TestOnlyReportsThatDependOnACallWaitForIt(t *testing.T) {
	about := func(queue int32, offset int64, outcome configsyncv1.Outcome) *report {
		r := receipt.Receipt{Broker: "b", Group: "g", Topic: "t", QueueID: queue, QueueOffset: offset, Delivery: 1}
		return &report{Handle: r.Handle(7), Outcome: outcome}
	}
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
		synctest.Test(t, func(t *testing.T) {
			q := &reports{rounds: []*round{{reports: []*report{tc.first}}, {reports: []*report{tc.second}}}}
			first, _ := q.beginCall()
			begun := make(chan *settleCall, 1)
			go func() {
				second, _ := q.beginCall()
				begun <- second
			}()
			synctest.Wait()
			if waits := len(begun) == 0; waits != tc.waits {
				t.Errorf("%s: the second call waits: %v", name, waits)
			}
			q.endCall(first)
			<-begun
		})
	}
}
