package route

import (
	"cmp"
	"context"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// errStale comes with an entry that may be older than the master's.
var errStale = errdefs.New(errdefs.Unavailable, "TABLES_STALE",
	"only a config sync node that has been away answers, and the topic may have other queues by now").
	WithRemedy("start the master and its config sync node; see `tandemctl config status`")

// fetchTopic looks a topic up for the cache. It remembers the master's version of the table, as a slave that was cut
// off does not know what it has missed.
func (b *Broker) fetchTopic(ctx context.Context, name string) (*config.Topic, error) {
	found, err := b.configSync.Topics().Lookup(ctx, name)
	switch {
	case err != nil:
		return nil, err
	case !found.Copy && found.Version != nil:
		b.topicsVersion.Store(found.Version)
		b.topicsHistory.observe(found.Version)
	case found.Copy && isSlaveAnswerStale(found, b.topicsVersion.Load(), b.topicCache.hasValue(name)):
		return found.Topic, errStale
	case found.Copy:
		b.topicsHistory.observe(nil) // The master's version does not vouch for a slave's answer.
	}
	return found.Topic, nil
}

// isSlaveAnswerStale reports whether a slave's answer may be out of date. newest is the master's last known version,
// and had says that the topic existed at the last lookup.
func isSlaveAnswerStale(found config.Found, newest *config.Version, had bool) bool {
	if found.Topic == nil {
		return found.Stale || had
	}
	return found.Stale || cmp.Or(cmp.Compare(found.Version.GetStateVersion(), newest.GetStateVersion()),
		cmp.Compare(found.Version.GetCounter(), newest.GetCounter())) < 0
}
