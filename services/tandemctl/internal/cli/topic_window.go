package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

const windowFlag = "dedup-window"

const aboutWindow = `With --dedup-window, a broker group drops a duplicate that is sent within that time. The flag sets
the attribute dedup.window. Like --type, it keeps the other attributes unless --attribute is given.`

// allAttributes returns the attributes of --attribute, --type, --lite-expiry, --retention and --dedup-window.
func (f *topicFlags) allAttributes(cmd *cobra.Command) (map[string]string, error) {
	all, err := pairs("attribute", f.attributes)
	if err == nil && cmd.Flags().Changed(typeFlag) {
		err = f.addType(all)
	}
	if err == nil && cmd.Flags().Changed(expiryFlag) {
		err = f.addExpiry(cmd, all)
	}
	if err == nil && cmd.Flags().Changed(retentionFlag) {
		err = f.addRetention(all)
	}
	if err != nil || !cmd.Flags().Changed(windowFlag) {
		return all, err
	}
	window, err := rocketmq.ParseDedupWindow(f.window)
	if err != nil {
		return nil, wrapUsage(errdefs.As(err).WithField("--" + windowFlag))
	}
	if text, both := all[rocketmq.AttributeDedupWindow]; both {
		if other, err := rocketmq.ParseDedupWindow(text); err != nil || other != window {
			return nil, usagef("--%s %s contradicts --attribute %s=%s: give one of them",
				windowFlag, f.window, rocketmq.AttributeDedupWindow, text)
		}
	}
	all[rocketmq.AttributeDedupWindow] = f.window
	if window == 0 {
		delete(all, rocketmq.AttributeDedupWindow)
	}
	return all, nil
}

// onlyAttribute names the attributes that an update changes; empty: it replaces all, or none.
func onlyAttribute(cmd *cobra.Command) string {
	var names []string
	for flag, attribute := range attributeOfFlag {
		if cmd.Flags().Changed(flag) && !cmd.Flags().Changed("attribute") {
			names = append(names, attribute)
		}
	}
	return strings.Join(names, ",")
}

// windowOf returns the window of a topic, which may be nil; 0: it has none.
func windowOf(t *config.Topic) time.Duration {
	return rocketmq.DedupWindow(t.GetName(), t.GetAttributes()[rocketmq.AttributeDedupWindow])
}

// adviseOnWindow says that a window was removed in passing, and what a new one does not cover.
func (a *app) adviseOnWindow(
	ctx context.Context, cmd *cobra.Command, c *admin.Cluster, changes []admin.In[admin.Change[*config.Topic]],
) {
	given, name := cmd.Flags().Changed, changes[0].Value.After.GetName()
	var lost []string
	was, set := "", false
	for _, change := range changes {
		before, after := change.Value.Before, change.Value.After
		set = set || windowOf(after) > 0 && (given(windowFlag) || windowOf(after) != windowOf(before))
		if _, kept := after.GetAttributes()[rocketmq.AttributeDedupWindow]; !kept && windowOf(before) > 0 {
			lost, was = append(lost, change.Broker), before.GetAttributes()[rocketmq.AttributeDedupWindow]
		}
	}
	if len(lost) > 0 && given("attribute") && !given(windowFlag) {
		a.advise(fmt.Sprintf("--attribute replaces all attributes, and has removed the deduplication window%s: "+
			"`tandemctl topic update %s --dedup-window %s` sets it again", in(c, lost...), name, was))
	}
	if set && (len(changes) > 1 || a.inOtherGroups(ctx, c, name, changes[0].Broker)) {
		a.advise("the topic is in several broker groups: a duplicate that goes to another broker group than its first copy " +
			"is not recognised")
	}
}

// inOtherGroups reports whether another broker group has a topic, also one that --broker leaves out.
func (a *app) inOtherGroups(ctx context.Context, c *admin.Cluster, topic, broker string) bool {
	if len(c.Layout().Brokers) < 2 {
		return false
	}
	o := a.clusterOptions()
	o.Broker, o.OnRetry = "", nil
	all, err := admin.OpenAt(ctx, c.Layout(), o)
	if err != nil {
		return false
	}
	defer func() { _ = all.Close() }()           // nothing is lost by a failed goodbye
	found, _ := all.TopicTable().Get(ctx, topic) // advice goes by the groups that answer
	return slices.ContainsFunc(found, func(t admin.In[*config.Topic]) bool { return t.Broker != broker })
}
