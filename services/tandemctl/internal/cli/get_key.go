package cli

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client"
)

// keyFlags are those of get that search the key index.
type keyFlags struct {
	key, id, since, until string
}

func (k *keyFlags) register(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVar(&k.key, "key", "", "find the messages of the topic that have this `key`, newest first")
	fs.StringVar(&k.id, "id", "", "find the message of the topic that has this message `id` (UNIQ_KEY)")
	fs.StringVar(&k.since, "since", "", "with --key or --id: earliest store `time`, as 2026-01-31T12:00:00Z or 2h (ago)")
	fs.StringVar(&k.until, "until", "", "with --key or --id: latest store `time`")
}

// firstGiven returns the first of the flags that is on the command line; "" when none is.
func firstGiven(cmd *cobra.Command, flags ...string) string {
	for _, name := range flags {
		if cmd.Flags().Changed(name) {
			return name
		}
	}
	return ""
}

// request checks the flags of a search.
func (k *keyFlags) request(cmd *cobra.Command, f *readFlags) (req *client.GetByKeyRequest, err error) {
	switch other := firstGiven(cmd, "offset", "queue", "from", "filter"); {
	case k.key == "" && k.id == "":
		return nil, usagef("a search needs --key or --id, with a value")
	case k.key != "" && k.id != "":
		return nil, usagef("--key and --id exclude each other")
	case strings.Contains(k.key, " "):
		return nil, usagef("--key has a space, which separates keys; search for one at a time")
	case other != "":
		return nil, usagef("--%s does not go with --key or --id; --since and --until narrow a search", other)
	}
	req = &client.GetByKeyRequest{Topic: f.topic, Key: k.key + k.id, Unique: k.id != ""}
	if req.FromTimestamp, err = timeBound("since", k.since); err != nil {
		return nil, err
	}
	if req.ToTimestamp, err = timeBound("until", k.until); err != nil {
		return nil, err
	}
	if k.until != "" && req.GetToTimestamp() < req.GetFromTimestamp() {
		return nil, usagef("--until %s is before --since %s", k.until, k.since)
	}
	return req, f.check()
}

// timeBound returns the value of a flag in milliseconds since 1970; 0 only where it is empty.
func timeBound(flag, text string) (int64, error) {
	if text == "" {
		return 0, nil
	}
	at, err := parseTime(text, time.Now())
	if err != nil {
		return 0, usagef("--%s %q is no time; write 2026-01-31T12:00:00Z, or 2h for two hours ago", flag, text)
	}
	return max(at.UnixMilli(), 1), nil
}

// getKey prints up to --max messages that match.
func (a *app) getKey(ctx context.Context, f *readFlags, req *client.GetByKeyRequest) error {
	return a.with(ctx, func(c *client.Client) error {
		r, p := c.Reader(), a.printer(f)
		for more := true; more && p.n < f.max; more = req.GetBeforeOffset() > 0 {
			req.MaxMessages = int32(min(f.max-p.n, 1024))
			resp, err := r.GetByKey(ctx, req)
			if err != nil {
				return err
			}
			for _, m := range resp.GetMessages() {
				if err := p.print(m); err != nil {
					return err
				}
			}
			req.BeforeOffset = resp.GetNextBeforeOffset()
		}
		if p.n == 0 {
			if _, err := a.queuesOf(ctx, r, f); err != nil { // the topic may be mistyped
				return err
			}
		}
		switch {
		case a.json() || f.raw:
		case p.n == 0:
			say(a.errOut, "no message matches")
		case req.GetBeforeOffset() > 0:
			say(a.errOut, "older messages match too; raise --max")
		}
		return nil
	})
}
