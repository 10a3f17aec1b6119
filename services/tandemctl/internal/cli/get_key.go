package cli

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/services/internal/adminapi"
)

// keyFlags are the flags of get that search.
type keyFlags struct {
	key, id string
	timeFlags
}

func (k *keyFlags) register(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVar(&k.key, "key", "", "find the messages of the topic that have this `key`, newest first")
	fs.StringVar(&k.id, "id", "",
		"find the message with this `id`, in any topic, and show its state in each consumer group")
	k.timeFlags.register(cmd, "messages stored")
}

// timeFlags bound a search.
type timeFlags struct{ since, until string }

func (t *timeFlags) register(cmd *cobra.Command, of string) {
	cmd.Flags().StringVar(&t.since, "since", "", "only "+of+" at or after this `time`, "+
		"such as 2026-01-31T12:00:00Z or 2h (ago)")
	cmd.Flags().StringVar(&t.until, "until", "", "only "+of+" up to this `time`, written as for --since")
}

// bounds returns the zero time for a flag that is not given.
func (t *timeFlags) bounds() (since, until time.Time, err error) {
	if since, err = timeBound("since", t.since); err == nil {
		until, err = timeBound("until", t.until)
	}
	if err == nil && t.until != "" && until.Before(since) {
		err = usagef("--until %s is before --since %s", t.until, t.since)
	}
	return since, until, err
}

func timeBound(flag, text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	at, err := parseTime(text, time.Now())
	if err != nil {
		return at, usagef("--%s %q is not a time; write 2026-01-31T12:00:00Z, or 2h for two hours ago", flag, text)
	}
	return time.UnixMilli(max(at.UnixMilli(), 1)), nil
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

// search checks the flags of a search.
func (k *keyFlags) search(cmd *cobra.Command, f *readFlags) (s admin.Search, err error) {
	indexed := firstGiven(cmd, "key", "id") != ""
	switch other := firstGiven(cmd, "offset", "from", "queue", "filter"); {
	case indexed && k.key+k.id == "" || !indexed && k.since+k.until == "":
		return s, usagef("a search needs --key, --id, --since or --until, with a value")
	case k.key != "" && k.id != "":
		return s, usagef("--key and --id exclude each other")
	case strings.Contains(k.key, " "):
		return s, usagef("--key has a space, which separates keys; search for one at a time")
	case indexed && other != "":
		return s, usagef("--%s does not go with --key or --id; --since and --until narrow a search", other)
	case other == "offset" || other == "from":
		return s, usagef("--%s does not go with --since or --until", other)
	case f.max < 0:
		return s, usagef("--max %d is negative", f.max)
	}
	s = admin.Search{Topic: f.topic, Key: k.key, ID: k.id, Tags: f.filter, Max: max(f.max, 1)}
	if f.queue >= 0 {
		s.Queue = &f.queue
	}
	if s.Since, s.Until, err = k.bounds(); err != nil || k.id != "" {
		return s, err
	}
	return s, f.check()
}

// messageFinder is an *admin.Cluster or a *proxiedSearch.
type messageFinder interface {
	reach
	FindMessages(context.Context, admin.Search) (found []admin.Message, more bool, _ error)
	MessageStates(context.Context, admin.Message) ([]admin.GroupState, error)
}

// getFound prints up to --max messages that match.
func (a *app) getFound(ctx context.Context, f *readFlags, s admin.Search) error {
	return a.withNodesOrAPI(ctx, func(c *admin.Cluster) error {
		return a.search(ctx, c, f, s, func() error {
			warnings, _ := adminapi.ExplainEmptySearch(ctx, c, s)
			a.showWithheld(warnings)
			_, err := a.clusterQueues(ctx, c, f)
			return err
		})
	}, func(api *adminAPI) error {
		p := &proxiedSearch{adminAPI: api, broker: a.broker}
		return a.search(ctx, p, f, s, func() error {
			a.showWithheld(p.warnings)
			return p.checkTopic(ctx, f.topic)
		})
	})
}

// showWithheld names the matches that have not entered the topic. The command has its own words for an unknown topic.
func (a *app) showWithheld(warnings []*adminv1.Warning) {
	a.showWarnings(slices.DeleteFunc(warnings, func(w *adminv1.Warning) bool {
		return w.GetCode() != adminapi.WarnNotInTopic
	}))
}

// search prints what a search finds. If that is nothing, checkTopic says whether the topic is mistyped.
func (a *app) search(
	ctx context.Context, c messageFinder, f *readFlags, s admin.Search, checkTopic func() error,
) error {
	found, more, failed := c.FindMessages(ctx, s)
	if len(found) == 0 && failed == nil && f.topic != "" {
		if err := checkTopic(); err != nil {
			return err
		}
	}
	found, more = found[:min(len(found), f.max)], more || len(found) > f.max
	if err := a.printFound(ctx, c, f, found, s.ID != ""); err != nil {
		return err
	}
	switch {
	case a.json() || f.raw:
	case more && s.OldestFirst():
		say(a.errOut, "later messages match too; raise --max")
	case more:
		say(a.errOut, "older messages match too; raise --max")
	case len(found) == 0 && failed == nil:
		say(a.errOut, "no message matches")
		if cluster, direct := c.(*admin.Cluster); direct && s.Key+s.ID != "" {
			a.adviseOnSearch(ctx, cluster)
		}
	}
	return failed
}

// printFound prints messages, and with states where those that are no copies stand in the consumer groups.
func (a *app) printFound(ctx context.Context, c messageFinder, f *readFlags, found []admin.Message, states bool) error {
	p := &foundPrinter{a: a, f: f, brokers: c.Clustered()}
	all, shown := make([][]admin.GroupState, len(found)), 0
	var unknown error
	for i, m := range found {
		if states && !f.raw && unknown == nil && (f.topic != "" || !m.IsCopy()) {
			if all[i], unknown = a.statesOf(ctx, c, m); len(all[i]) > 0 {
				shown++
			}
		}
		if err := p.print(m, all[i]...); err != nil {
			return err
		}
	}
	p.flush()
	for i := 0; i < len(found) && !a.json(); i++ {
		a.showStates(found[i], all[i], shown > 1)
	}
	if unknown != nil && !errors.Is(unknown, admin.ErrNoConfigSync) { // storages alone have no groups
		what, _ := explain(flatten(unknown)[0])
		say(a.errOut, "its state in the consumer groups is not known: "+what)
	}
	return nil
}

// statesOf waits only briefly: the message is found, also while no config sync node leads.
func (a *app) statesOf(ctx context.Context, c messageFinder, m admin.Message) ([]admin.GroupState, error) {
	ctx, cancel := context.WithTimeout(ctx, a.timeout/2)
	defer cancel()
	return c.MessageStates(ctx, m)
}
