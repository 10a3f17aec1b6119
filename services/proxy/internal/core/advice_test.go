package core

import (
	"errors"
	"fmt"
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

func TestExplainGivesAdviceThatAnApplicationCanFollow(t *testing.T) {
	reset := client.ErrUnreachable.WithMsg("reset").WithRemedy("set the TLS settings")
	for _, tc := range []struct {
		err  error
		want string
	}{
		{reset, "reset; " + adviceInOutage},
		{fmt.Errorf("broker-a: %w", errors.Join(reset, reset)), "broker-a: reset\nreset; " + adviceInOutage},
		{
			client.ErrOutcomeUnknown.WithMsg("no answer").Wrap(reset),
			"no answer: reset; send the message again if its consumers can tolerate a duplicate",
		},
		{client.ErrNoMaster.WithRemedy("promote a slave").Wrap(reset), "no writable master: reset; promote a slave"},
		{client.ErrTooLarge.WithMsg("too large"), "too large; " + adviceOnSize},
		{errdefs.Invalid("topic", "is empty").WithRemedy("name one"), "topic: is empty; name one"},
	} {
		if got := Explain(tc.err); got != tc.want {
			t.Errorf("got %q, want %q", got, tc.want)
		}
	}
}
