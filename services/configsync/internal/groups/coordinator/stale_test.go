package coordinator

import (
	"slices"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

func TestARefusalSaysWhetherItsDeliveryWasCancelled(t *testing.T) {
	simulate(t, func(r *rig) {
		expect := func(cancelled bool, handle string) {
			r.t.Helper()
			resp := r.send(0, 0, &configsyncv1.Settlement{Handle: handle, Outcome: later})
			r.check(len(resp.GetRefused()) == 1 && slices.Contains(resp.GetCancelled(), 0) == cancelled, "%v", resp)
		}
		r.put("T", 0, 1)
		superseded := r.expect(&request{}, 0)[0]
		r.settle(later, 0, superseded)
		m := r.expect(&request{}, 0)[0]
		expect(false, superseded.handle)
		expect(false, m.Handle(1))
		lost := m.Receipt
		lost.Epoch += 100
		expect(true, lost.Handle(1))
		r.reset(0)
		expect(true, m.handle)

		m = r.expect(&request{}, 0)[0]
		r.restart(r.snapshot(), 0) // the new master's log lacks the message
		expect(true, m.handle)
	})
}
