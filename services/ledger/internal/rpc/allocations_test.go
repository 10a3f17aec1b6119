//go:build !race

package rpc

import (
	"io"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/telemetry"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestMeasuringAnAppendAllocatesNothing(t *testing.T) {
	tel, err := telemetry.Open(t.Context(), "ledger", "v1", telemetry.Config{LogWriter: io.Discard})
	testkit.Must(t, err)
	meters, err := newInstruments(tel.MeterProvider.Meter("test"))
	testkit.Must(t, err)
	for _, outcome := range []error{nil, errHalted} {
		if got := testing.AllocsPerRun(100, func() { meters.waited(t.Context(), 2, time.Now(), outcome) }); got > 0 {
			t.Errorf("an append with the outcome %v allocates %v times", outcome, got)
		}
	}
}
