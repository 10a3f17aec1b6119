package interop

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// behindSize is how much of the load a slave has when it is stopped: many files.
const behindSize = 4 << 20

// behind has a broker start on folders of slaves that Tandem stopped before their queues were complete.
func behind(ctx context.Context, s *stage, version string) string {
	j := s.jury(ctx, s.q)
	loaded := j.readable(ctx, s.stoppedUnderLoad(ctx), "bench")
	lacking := j.readable(ctx, s.leftBehind(ctx), "TopicP")
	return fmt.Sprintf("a RocketMQ %s broker shows all %d messages of a Tandem slave that was stopped under load, "+
		"and all %d of one whose queues lacked some", version, loaded, lacking)
}

// stoppedUnderLoad returns the folder of a Tandem slave that was stopped while its master took as many puts as it could.
func (s *stage) stoppedUnderLoad(ctx context.Context) string {
	master := s.writable(ctx, filepath.Join(s.dir, "master"), withFileSizes("brokerRole=SYNC_MASTER")...)
	slave := s.tandem(ctx, filepath.Join(s.dir, "slave"),
		withFileSizes("brokerRole=SLAVE", "brokerId=1", "master.address="+master.at.Addr)...)
	slave.follows(ctx)
	load := s.start("bench", exec.Command(filepath.Join(s.bin, "tandemctl"), //nolint:noctx // the stage ends it
		"bench", "stream", "--addr", master.at.Addr, "-c", "512", "--for", limit.String()))
	log := newWalker(slave.at.Dir)
	log.reach(ctx, "the slave having some of the load", behindSize)
	stop(ctx, slave)
	must.Do(load.Kill())
	stop(ctx, master)
	end := log.end()
	s.say("a Tandem slave was stopped under load; its log ends at %d", end)
	return slave.at.Dir
}

// leftBehind lets Tandem start and stop, as a slave without a master, on a folder whose queues lack messages of the log.
func (s *stage) leftBehind(ctx context.Context) string {
	store := s.unpack(ctx, "queues-behind")
	n := s.tandem(ctx, store, "brokerClusterName=TestCluster", "brokerRole=SLAVE", "brokerId=1",
		"master.address="+s.launcher.Addr())
	n.answers(ctx)
	stop(ctx, n)
	return store
}

// readable wants each message of a topic in the log from a broker that starts on the folder, and returns their number.
func (j *jury) readable(ctx context.Context, store, topic string) int {
	log := j.records(ctx, j.q, store)
	log = slices.DeleteFunc(log, func(line string) bool { return strings.Split(line, "\t")[1] != topic })
	b := j.master(ctx, "judged-"+filepath.Base(store), store)
	j.client.ask(ctx, "topic %s %s 8", b.addr, topic) // the storage had no table of topics
	j.delivers(ctx, log, topic)
	must.Do(b.Kill())
	return len(log)
}
