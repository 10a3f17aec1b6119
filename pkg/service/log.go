package service

import (
	"bytes"
	"io"
	"log/slog"
	"os"
	"time"

	"google.golang.org/grpc/grpclog"

	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/service/outlet"
	"github.com/tandemlog/tandem/pkg/telemetry"
)

// lastWords is how long the end of a process waits for who reads its log.
const lastWords = time.Second

// openLog puts an outlet in front of the standard error: from here on no write waits for its reader.
func (p *process) openLog(format string) *outlet.Outlet {
	out := outlet.New(p.stderr, func(dropped int64) []byte {
		var line bytes.Buffer
		telemetry.NewLogger(&telemetry.Config{LogFormat: format, LogWriter: &line}).
			Warn("lines of the log dropped here, as they were not read", slog.Int64("lines", dropped))
		return line.Bytes()
	})
	if os.Getenv("GRPC_GO_LOG_SEVERITY_LEVEL") == "" { // as it is without: errors only
		grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, out))
	}
	p.stderr, p.log = out, out
	return out
}

// countLogDrops makes telemetry.log.dropped: {line}.
func countLogDrops(t *telemetry.Telemetry, out *outlet.Outlet) error {
	set := instrument.New(t.MeterProvider.Meter(telemetry.Scope))
	set.Totals("telemetry.log.dropped", "{line}", "Lines of the log that were dropped, as they were not read",
		func(observe instrument.Observe) { observe(out.Dropped()) })
	return set.Err()
}
