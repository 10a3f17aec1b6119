package store_test

import (
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

func TestADiskThatIgnoresCaseRefusesTheSecondSpelling(t *testing.T) {
	for _, ignoresCase := range []bool{true, false} {
		r := newRig(t, store.Options{IgnoresCase: ignoresCase, LightQueues: true}, newSlaves(0))
		put := func(topic, lightQueue string) error {
			m := &store.Message{Topic: topic, Body: []byte("x")}
			if lightQueue != "" {
				m.Properties = record.AppendProperty(nil, record.PropertyInnerMultiDispatch, lightQueue)
			}
			_, err := r.Put(t.Context(), m, byStore)
			return err
		}
		check := func(when string) {
			testkit.Must(t, put("Orders", "%LMQ%Anna"))
			testkit.Must(t, put("%DLQ%Billing", ""))
			for _, err := range []error{put("orders", ""), put("%DLQ%billing", ""), put("Orders", "%LMQ%anna")} {
				if refused := err != nil && strings.Contains(err.Error(), "ignores case"); refused != ignoresCase {
					t.Errorf("%s, on a disk that ignores case (%t): %v", when, ignoresCase, err)
				}
			}
		}
		check("in the first epoch")
		testkit.Must(t, r.BeginEpoch(0, r.log.End()))
		if err := put("ORDERS", ""); (err != nil) != ignoresCase {
			t.Errorf("before the queues are built: %v", err)
		}
		r.show(t)
		testkit.Must(t, r.BeginEpoch(r.log.End(), r.log.End()))
		if err := put("ORDERS", ""); (err != nil) != ignoresCase {
			t.Errorf("after the queues are built: %v", err)
		}
		check("in a later epoch")
	}
}
