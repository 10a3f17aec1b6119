package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// behindSize is how much of the load a slave has when it is stopped: many files.
const behindSize = 4 << 20

// behind has a broker start on folders of slaves that Tandem stopped before their queues were complete.
func behind(ctx context.Context, s *stage, version string) (string, error) {
	j, err := s.judge(ctx, s.q)
	if err != nil {
		return "", err
	}
	var shown [2]int
	var errs []error
	for i, f := range []struct {
		what, topic string
		folder      func(context.Context) (string, error)
	}{
		{"stopped under load", "bench", s.stoppedUnderLoad},
		{"whose queues lacked messages", "TopicP", s.leftBehind},
	} {
		store, err := f.folder(ctx)
		if err == nil {
			shown[i], err = j.readable(ctx, store, f.topic)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("the folder of a slave %s: %w", f.what, err))
		}
	}
	return fmt.Sprintf("a RocketMQ %s broker shows all %d messages of a Tandem slave that was stopped under load, "+
		"and all %d of one whose queues lacked some", version, shown[0], shown[1]), errors.Join(errs...)
}

// stoppedUnderLoad returns the folder of a Tandem slave that was stopped while its master took as many puts as it could.
func (s *stage) stoppedUnderLoad(ctx context.Context) (string, error) {
	master, err := s.writable(ctx, filepath.Join(s.dir, "master"), withFileSizes("brokerRole=SYNC_MASTER")...)
	if err != nil {
		return "", err
	}
	slave, err := s.tandem(ctx, filepath.Join(s.dir, "slave"),
		withFileSizes("brokerRole=SLAVE", "brokerId=1", "master.address="+master.at.Addr)...)
	if err != nil {
		return "", err
	}
	err = slave.follows(ctx)
	if err != nil {
		return "", err
	}
	load, err := s.start("bench", exec.Command(filepath.Join(s.bin, "tandemctl"), //nolint:noctx // the stage ends it
		"bench", "stream", "--addr", master.at.Addr, "-c", "512", "--for", limit.String()))
	if err != nil {
		return "", err
	}
	log := newWalker(slave.at.Dir)
	err = log.reach(ctx, "the slave having some of the load", behindSize)
	if err == nil {
		err = slave.Stop(ctx)
	}
	if err := errors.Join(err, load.Kill(), master.Stop(ctx)); err != nil {
		return "", err
	}
	end, err := log.end()
	s.say("a Tandem slave was stopped under load; its log ends at %d", end)
	return slave.at.Dir, err
}

// leftBehind lets Tandem start and stop, as a slave without a master, on a folder whose queues lack messages of the log.
func (s *stage) leftBehind(ctx context.Context) (string, error) {
	store, err := s.unpack("queues-behind")
	if err != nil {
		return "", err
	}
	n, err := s.tandem(ctx, store, "brokerClusterName=TestCluster", "brokerRole=SLAVE", "brokerId=1",
		"master.address="+s.launcher.Addr())
	if err != nil {
		return "", err
	}
	return store, steps(ctx, n.answers, n.Stop)
}

// readable wants each message of a topic in the log from a broker that starts on the folder, and returns their number.
func (j *judge) readable(ctx context.Context, store, topic string) (int, error) {
	log, err := j.records(ctx, j.q, store)
	if err != nil {
		return 0, err
	}
	log = slices.DeleteFunc(log, func(line string) bool { return strings.Split(line, "\t")[1] != topic })
	b, err := j.master(ctx, "judged-"+filepath.Base(store), store)
	if err != nil {
		return 0, err
	}
	_, _, err = j.client.Ask(ctx, "topic %s %s 8", b.addr, topic) // the storage had no table of topics
	if err == nil {
		err = j.delivers(ctx, log, topic)
	}
	return len(log), errors.Join(err, b.Kill())
}
