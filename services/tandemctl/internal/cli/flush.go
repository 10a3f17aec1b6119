package cli

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client"
)

func (a *app) flushCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "flush",
		Short:   "Flush the commit log and the queues of each node of --addr to its disk",
		Example: "  tandemctl flush --addr 10.0.0.1:10911,10.0.0.2:10911",
		Args:    noArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return a.flush(cmd.Context()) },
	}
}

// flushed is a line of flush's JSON.
type flushed struct {
	Address       string `json:"address"`
	FlushedOffset int64  `json:"flushedOffset,string"`
}

func (a *app) flush(ctx context.Context) error {
	return a.withEach(ctx, func(c *client.Client) error {
		l := a.listing(a.out, "ADDRESS", "FLUSHED")
		var failed error
		for _, addr := range c.Addresses() {
			admin, err := c.Admin(addr)
			if err != nil {
				return err
			}
			n, err := admin.FlushNow(ctx)
			if err != nil {
				failed = errors.Join(failed, err)
				continue
			}
			l.add(flushed{addr, n}, addr, itoa(n))
		}
		return l.end("", failed)
	})
}
