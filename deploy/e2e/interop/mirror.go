package main

import (
	"context"
	"fmt"
	"path/filepath"
)

// mirror has a Tandem storage and config sync service follow a RocketMQ master.
func mirror(ctx context.Context, s *stage, version string) (string, error) {
	f := &follow{stage: s}
	if err := f.begin(ctx); err != nil {
		return "", err
	}
	var err error
	f.tandem, err = s.tandem(ctx, filepath.Join(s.dir, "tandem"),
		withFileSizes(legacyMaster(f.master.haAddr, "brokerClusterName=tandem")...)...)
	if err != nil {
		return "", err
	}
	config, err := s.configsync(f.tandem, legacyMaster(f.master.addr, "brokerClusterName=tandem", "syncInterval=2s")...)
	if err != nil {
		return "", err
	}
	if err := steps(ctx, f.consume, f.caughtUp); err != nil {
		return "", err
	}
	all, err := sameTables(ctx, "Tandem's tables being the master's", f.master.store, f.tandem.at.Dir, nil)
	if err != nil {
		return "", err
	}
	s.say("Tandem's four files are the live master's (dataVersions aside): %s", all.count())
	if err := steps(ctx, config.Stop, f.tandem.Stop); err != nil {
		return "", err
	}
	left, err := readTables(f.tandem.at.Dir)
	if err != nil {
		return "", err
	}
	if d := all.differs(left); d != "" {
		return "", fmt.Errorf("after Tandem's stop its files differ from the master's: %s", d)
	}
	return fmt.Sprintf("a Tandem pair followed a live RocketMQ %s master: log to its end, %s, as in the master's own files",
		version, all.count()), nil
}

// consume ends the load and consumes some of it by a group, which commits what it had.
func (f *follow) consume(ctx context.Context) error {
	if _, _, err := f.client.Ask(ctx, "halt"); err != nil {
		return err
	}
	_, got, err := f.client.Ask(ctx, "receive 300 Plain Keyed")
	if err != nil {
		return err
	}
	f.say("RocketMQ's consumer has taken %d messages", len(got))
	return f.tandem.answers(ctx)
}
