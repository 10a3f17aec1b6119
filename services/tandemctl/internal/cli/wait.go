package cli

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/human"
)

// A long wait shows what holds it up after firstCause, and then every nextCause if that has changed.
const firstCause, nextCause = 5 * time.Second, 30 * time.Second

// waitFor repeats a command until it succeeds, and writes only its last output to stdout. It gives up after --timeout
// if that is given, and at once if the error cannot pass. what is that for which it waits.
func (a *app) waitFor(cmd *cobra.Command, what string, every time.Duration, try func(*app) error) error {
	ctx, began, said := cmd.Context(), time.Now(), false
	causeDue, lastCause := began.Add(firstCause), ""
	for {
		var out, errOut bytes.Buffer
		quiet := *a
		quiet.out, quiet.errOut, quiet.repeats, quiet.waitBegan = &out, &errOut, true, began
		err := try(&quiet)
		_, wrong := errors.AsType[*usageError](err)
		late := cmd.Flags().Changed("timeout") && time.Since(began)+every > a.timeout
		if ctx.Err() == nil && (err == nil || wrong || late) {
			sayf(a.errOut, "%s", errOut.Bytes())
			sayf(a.out, "%s", out.Bytes())
			if err != nil && !wrong {
				sayf(a.errOut, "tandemctl: gave up waiting after %s (--timeout)\n", human.Duration(time.Since(began)))
			}
			return err
		}
		if !said && time.Since(began) > patience {
			said = true
			sayf(a.errOut, "waiting until %s; press Ctrl-C to stop\n", what)
		}
		if ctx.Err() == nil && !time.Now().Before(causeDue) {
			quiet.report(ctx, err)
			if cause := out.String() + errOut.String(); cause != lastCause {
				sayf(a.errOut, "still waiting after %s:\n%s", human.Duration(time.Since(began).Round(time.Second)), cause)
				causeDue, lastCause = time.Now().Add(nextCause), cause
			}
		}
		if !backoff.Sleep(ctx, every) {
			return context.Canceled
		}
	}
}
