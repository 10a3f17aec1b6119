package cli

import (
	"fmt"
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
	all[rocketmq.AttributeDedupWindow] = rocketmq.StoredDedupWindow(f.window)
	if window == 0 {
		delete(all, rocketmq.AttributeDedupWindow)
	}
	return all, nil
}

// attributePaths names the attributes that the given flags set or remove, as paths of an update mask.
func attributePaths(cmd *cobra.Command) (paths []string) {
	for flag, attribute := range attributeOfFlag {
		if cmd.Flags().Changed(flag) {
			paths = append(paths, admin.AttributePath+attribute)
		}
	}
	return paths
}

// windowOf returns the window of a topic, which may be nil; 0: it has none.
func windowOf(t *config.Topic) time.Duration {
	return rocketmq.DedupWindow(t.GetName(), t.GetAttributes()[rocketmq.AttributeDedupWindow])
}

// adviseOnWindow says that --attribute has removed a window in passing.
func (a *app) adviseOnWindow(cmd *cobra.Command, c reach, done changedEntry[*config.Topic]) {
	var lost []string
	was := ""
	for _, row := range done.rows {
		before := done.before[row.Broker]
		if _, kept := row.Value.GetAttributes()[rocketmq.AttributeDedupWindow]; !kept && windowOf(before) > 0 {
			lost, was = append(lost, row.Broker), before.GetAttributes()[rocketmq.AttributeDedupWindow]
		}
	}
	if len(lost) > 0 && !cmd.Flags().Changed(windowFlag) {
		a.advise(fmt.Sprintf("--attribute replaces all attributes, and has removed the deduplication window%s: "+
			"`tandemctl topic update %s --dedup-window %s` sets it again", in(c, lost...), done.rows[0].Value.GetName(), was))
	}
}
