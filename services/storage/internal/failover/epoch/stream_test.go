package epoch

import "testing"

func TestASlaveWaitsLongerForASilentMasterThatConfirms(t *testing.T) {
	for name, tc := range map[string]struct{ growsFor, want int }{
		"only bytes":       {0, 9},
		"puts for a while": {10, 18},
		"puts without end": {100, 24},
	} {
		v, ticks := newView(), 0
		v.master = nil
		for stands := false; !stands && ticks < 100; ticks++ {
			if master, _ := v.e.MasterToFollow(v.LocalState); master == None {
				t.Fatalf("%s: the slave gives its link up after %d ticks", name, ticks)
			}
			if v.End++; ticks < tc.growsFor {
				v.ReadableEnd++
			}
			v.pass(1)
			_, stands = v.e.DecideCandidacy(v.LocalState)
		}
		if ticks != tc.want {
			t.Errorf("%s: the slave is a candidate after %d ticks, want %d", name, ticks, tc.want)
		}
	}
}

func TestAMasterServesWhileItsSilentSlavesConfirm(t *testing.T) {
	v := newView()
	v.leads()
	v.master, v.slave = nil, nil
	for range 20 {
		v.ReadableEnd++
		v.pass(1)
	}
	if reason := v.e.CannotServeReason(v.LocalState); reason != "" {
		t.Errorf("with confirmations, the master cannot serve: %s", reason)
	}
	v.pass(8)
	if reason := v.e.CannotServeReason(v.LocalState); reason != ReasonTooFewSlaves {
		t.Errorf("a timeout after the last confirmation, the reason is %q", reason)
	}
}
