package cli

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestALongWaitNamesEachCauseOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out, errOut bytes.Buffer
		a := &app{out: &out, errOut: &errOut, env: func(string) string { return "" }}
		cmd, began := &cobra.Command{}, time.Now()
		cmd.SetContext(t.Context())
		testkit.Must(t, a.waitFor(cmd, "nothing holds b up", time.Second, func(a *app) error {
			switch waited := time.Since(began); {
			case waited < time.Minute:
				say(a.out, "billing has 5 messages to read")
				return errReported
			case waited < 2*time.Minute:
				return errors.New("b does not answer")
			}
			say(a.out, "b can be removed")
			return nil
		}))
		const want = `waiting until nothing holds b up; press Ctrl-C to stop
still waiting after 5s:
billing has 5 messages to read
still waiting after 1m0s:
tandemctl: b does not answer
`
		if out.String() != "b can be removed\n" || errOut.String() != want {
			t.Errorf("stdout has %q, and stderr has\n%s", &out, &errOut)
		}
	})
}
