package classic

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

func TestAnOutageThatNoClientSeesIsNoWarning(t *testing.T) {
	damage := errdefs.New(errdefs.DataLoss, "BAD_RECORD", "a record is damaged")
	for err, want := range map[error]string{coordinator.ErrOtherLog: "level=INFO", damage: "level=WARN"} {
		var logged strings.Builder
		s := &Server{opts: Options{Log: slog.New(slog.NewTextHandler(&logged, nil))}, core: &core.Core{}}
		if s.logFailure("PULL_MESSAGE", nil, err); !strings.Contains(logged.String(), want) {
			t.Errorf("logged %q, want %s", logged.String(), want)
		}
	}
}

func TestAnAnswerHasNoAdviceForTandemsOwnClient(t *testing.T) {
	err := client.ErrOutcomeUnknown.Wrap(client.ErrUnreachable.WithRemedy("set the TLS settings"))
	got := remarkOf(err)
	if strings.Contains(got, "Resend") || strings.Contains(got, "TLS") || !strings.Contains(got, "duplicate") {
		t.Errorf("the application reads %q", got)
	}
}

func TestABodyCountsWithWhatItDecodesTo(t *testing.T) {
	for groups, want := range map[int]error{1000: nil, 300_000: errBusy} {
		c := &conn{server: &Server{opts: Options{MaxMemory: 64 << 20}}}
		r := &Request{conn: c, Body: []byte(`{"consumerDataSet":[` + strings.Repeat("{},", groups) + "{}]}")}
		var data heartbeatData
		r.DecodeBody(&data)
		if !errors.Is(r.Err, want) || c.requestBytes != int64(r.reservedBytes) ||
			r.reservedBytes < 100*len(data.Consumers) {
			t.Errorf("%d groups: %v; %d are decoded and count with %d bytes",
				groups, r.Err, len(data.Consumers), c.requestBytes)
		}
	}
}
