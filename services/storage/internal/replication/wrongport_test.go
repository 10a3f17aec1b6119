package replication

import (
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// What a raw stream may meet where another server listens.
func TestWrongPort(t *testing.T) {
	t.Parallel()
	frame := errdefs.New(errdefs.OutOfRange, "FRAME_OFFSET", "x").WithRemedy("compare both logs")
	closed := errdefs.New(errdefs.Unavailable, "LINK_CLOSED", "x").WithRemedy("see the peer's log")
	for name, c := range map[string]struct {
		err          error
		legacy, mute bool
		want         string
	}{
		"HTTP/2":            {frame.With("offset", int64(0x0000_0604_0000_0000)), true, false, "a gRPC server"},
		"HTTP/2, no broker": {frame.With("offset", int64(0x0000_0604_0000_0000)), false, false, "haAdvertise"},
		"HTTP/1":            {frame.With("offset", int64(0x485454502F312E31)), true, false, "a server of text"},
		"TLS":               {frame.With("offset", int64(0x1503030002022800)), true, false, "a TLS server"},
		"another place":     {frame.With("offset", int64(1<<30)), true, false, "compare both logs"},
		"closed":            {closed, true, true, "closed without a word"},
		"closed, not mute":  {closed, true, false, "see the peer's log"},
		"closed, no broker": {closed, false, true, "see the peer's log"},
	} {
		if got := wrongPort(c.err, c.legacy, c.mute); errdefs.ReasonOf(got) != errdefs.ReasonOf(c.err) || !strings.Contains(errdefs.As(got).Remedy, c.want) {
			t.Errorf("%s: %v", name, got)
		}
	}
}
