package interop

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// mirror has a Tandem storage and config sync service follow a RocketMQ master.
func mirror(ctx context.Context, s *stage, version string) string {
	f := &follow{stage: s}
	f.begin(ctx)
	f.tandem = s.tandem(ctx, filepath.Join(s.dir, "tandem"),
		withFileSizes(legacyMaster(f.master.haAddr, "brokerClusterName=tandem")...)...)
	config := s.configsync(f.tandem, legacyMaster(f.master.addr, "brokerClusterName=tandem", "syncInterval=2s")...)
	steps(ctx, f.consume, f.caughtUp)
	all := sameTables(ctx, "Tandem's tables being the master's", f.master.store, f.tandem.at.Dir, nil)
	s.say("Tandem's four files are the live master's (dataVersions aside): %s", all.count())
	stop(ctx, config, f.tandem)
	left := readTables(f.tandem.at.Dir)
	d := all.differs(left)
	must.Hold(d == "", "after Tandem's stop its files differ from the master's: %s", d)
	return fmt.Sprintf("a Tandem pair followed a live RocketMQ %s master: log to its end, %s, as in the master's own files",
		version, all.count())
}

// consume ends the load and consumes some of it by a group, which commits what it had.
func (f *follow) consume(ctx context.Context) {
	f.client.ask(ctx, "halt")
	_, got := f.client.ask(ctx, "receive 300 Plain Keyed")
	f.say("RocketMQ's consumer has taken %d messages", len(got))
	f.tandem.answers(ctx)
}
