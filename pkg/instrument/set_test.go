package instrument

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/attribute"
	sdk "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
)

func collect(t *testing.T, r sdk.Reader) (lines []string) {
	t.Helper()
	var all metricdata.ResourceMetrics
	if err := r.Collect(t.Context(), &all); err != nil {
		t.Fatal(err)
	}
	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			line := m.Name + " " + m.Unit + " " + m.Description
			switch d := m.Data.(type) {
			case metricdata.Gauge[int64]:
				line += fmt.Sprint(" gauge ", d.DataPoints[0].Value)
			case metricdata.Sum[int64]:
				line += fmt.Sprint(" sum ", d.DataPoints[0].Value, d.DataPoints[0].Attributes.Len())
			case metricdata.Histogram[float64]:
				line += fmt.Sprint(" buckets ", d.DataPoints[0].BucketCounts)
			}
			lines = append(lines, line)
		}
	}
	return lines
}

func TestInstrumentsAreReadUntilClose(t *testing.T) {
	r := sdk.NewManualReader()
	s := New(sdk.NewMeterProvider(sdk.WithReader(r)).Meter(""))
	s.Counter("c", "By", "C").Add(t.Context(), 3)
	s.Seconds("h", "H", 1, 2).Record(t.Context(), 1.5)
	s.Gauge("g", "1", "G", func() int64 { return OneIf(true) })
	s.Totals("t", "By", "T", func(observe Observe) { observe(7, attribute.Bool("a", true)) })
	want := []string{"c By C sum 3 0", "h s H buckets [0 1 0]", "g 1 G gauge 1", "t By T sum 7 1"}
	if got := collect(t, r); !slices.Equal(got, want) || s.Err() != nil {
		t.Errorf("%q, %v; want %q", got, s.Err(), want)
	}
	err := s.Close()
	if got := collect(t, r); !slices.Equal(got, want[:2]) || err != nil {
		t.Errorf("after Close: %q, %v", got, err)
	}
}

func TestErrNamesEachBadInstrument(t *testing.T) {
	s := New(sdk.NewMeterProvider(sdk.WithReader(sdk.NewManualReader())).Meter(""))
	s.Counter("1st", "", "")
	s.Gauge("2nd", "", "", func() int64 { return 0 })
	s.Counter("good", "", "")
	if got := fmt.Sprint(s.Err()); !strings.Contains(got, "1st") || !strings.Contains(got, "2nd") {
		t.Errorf("error: %s", got)
	}
}
