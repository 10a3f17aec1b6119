package interop

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// follow is the story of scenario follow: a RocketMQ master, its own slave beside it, and Tandem as a second slave.
type follow struct {
	*stage
	nameServer string
	client     *rocketClient
	master     *broker
	log        *walker // the master's
	slave      *broker
	tandem     *node
}

// Bytes that the log must hold before the slaves join, and that it must grow by while Tandem is dead: more than a file each.
const (
	historySize = 1 << 20
	absenceSize = 300 << 10
)

func followed(ctx context.Context, s *stage, version string) string {
	f := &follow{stage: s}
	steps(ctx, f.begin, f.join, f.crash, f.settle, f.alone, f.end)
	return f.compare()
}

// begin starts a master under load and waits until it has a history.
func (f *follow) begin(ctx context.Context) {
	_, f.nameServer = f.stage.nameServer(ctx, f.q)
	f.master = f.broker(ctx, f.q, "master", filepath.Join(f.dir, "master", "store"),
		"brokerId=0", "brokerRole=SYNC_MASTER", "namesrvAddr="+f.nameServer)
	f.client = f.rocketClient(ctx, f.q, f.nameServer)
	f.client.ask(ctx, "load 2")
	f.log = newWalker(f.master.store)
	f.grown(ctx, historySize)
	f.say("master %s is under load by its own client; its log ends at %d", f.q.Version, f.log.at)
}

// grown waits until the master's log is n bytes longer.
func (f *follow) grown(ctx context.Context, n int64) {
	from := f.log.end()
	f.log.reach(ctx, fmt.Sprintf("the load writing %d bytes", n), from+n)
}

// join starts both slaves, empty, and waits until both follow.
func (f *follow) join(ctx context.Context) {
	joined := f.log.end()
	f.tandem = f.stage.tandem(ctx, filepath.Join(f.dir, "tandem"), withFileSizes(legacyMaster(f.master.haAddr)...)...)
	settings := []string{"brokerId=1", "brokerRole=SLAVE", "namesrvAddr=" + f.nameServer}
	if f.q.Version == "4.9.7" { // 5.3.3 learns it from the name server, and only there
		settings = append(settings, "haMasterAddress="+f.master.haAddr)
	}
	f.slave = f.broker(ctx, f.q, "slave", filepath.Join(f.dir, "slave", "store"), settings...)
	f.caughtUp(ctx)
	f.say("Tandem joined empty at %d and has everything from 0 on", joined)
	f.slaveFollows(ctx)
	names := logFiles(filepath.Join(f.slave.store, "commitlog"))
	f.say("a RocketMQ slave joined beside it; its first file is %s", names[0])
}

// caughtUp waits until Tandem has all that the master has now.
func (f *follow) caughtUp(ctx context.Context) {
	f.tandem.has(ctx, f.log.end())
	f.tandem.follows(ctx)
}

// slaveFollows waits until RocketMQ's slave has all that the master has now.
func (f *follow) slaveFollows(ctx context.Context) {
	newWalker(f.slave.store).reach(ctx, "RocketMQ's slave catching up", f.log.end())
}

// crash kills Tandem twice, each time for longer than a log file takes.
func (f *follow) crash(ctx context.Context) {
	for i := range 2 {
		if i == 1 { // once where it follows, once in the middle of catching up
			f.tandem.answers(ctx)
		}
		must.Do(f.tandem.Kill())
		had := newWalker(f.tandem.at.Dir)
		at := had.end()
		f.grown(ctx, absenceSize)
		f.tandem.start()
		f.say("Tandem was killed with -9 at %d and is back at a master's end of %d", at, f.log.at)
	}
	began := time.Now()
	f.caughtUp(ctx)
	f.say("it has caught up after %v", time.Since(began).Round(time.Millisecond))
}

// settle ends the load and RocketMQ's slave.
func (f *follow) settle(ctx context.Context) {
	statuses, _ := f.client.ask(ctx, "halt")
	f.say("the load ends; its client got %s", statuses)
	must.Hold(!strings.Contains(statuses, "FAILED"), "some sends failed; see the client's log")
	f.slaveFollows(ctx)
	stop(ctx, f.slave)
}

// alone shows that the master's sends wait for Tandem's reports when it is the only slave.
func (f *follow) alone(ctx context.Context) {
	if strings.HasPrefix(f.q.Version, "5.") { // 4.x always waits for one slave, 5.x by default for none
		f.client.ask(ctx, "config %s inSyncReplicas 2", f.master.addr)
	}
	const n = 100
	f.client.expect(ctx, n, oldTopic, "SEND_OK")
	frozen(ctx, f.tandem.Process, func() { f.client.expect(ctx, 1, oldTopic, "FLUSH_SLAVE_TIMEOUT") })
	f.client.expect(ctx, n, oldTopic, "SEND_OK")
	f.say("with Tandem as the only slave: SEND_OK=%d, FLUSH_SLAVE_TIMEOUT while it was stopped, then SEND_OK=%d", n, n)
}

// quiet is how long the master must have written nothing: delayed messages and the notes of transactions come late.
const quiet = 6 * time.Second

// end waits until the master writes no more and stops both.
func (f *follow) end(ctx context.Context) {
	last, since := int64(-1), time.Now()
	await(ctx, "the master falling silent", func() bool {
		end := f.log.end()
		if end != last {
			last, since = end, time.Now()
		}
		return time.Since(since) >= quiet
	})
	f.tandem.has(ctx, last)
	stop(ctx, f.master, f.tandem)
}

func (f *follow) compare() string {
	all := sameStores(f.master.store, f.tandem.at.Dir)
	f.say("Tandem's files are the master's: %v", all)
	part := partOf(f.slave.store, f.tandem.at.Dir)
	f.say("RocketMQ's slave has %d to %d in %d log files, %d queue files, %d units (%d fillers): all as Tandem has them",
		part.from, part.end, part.logFiles, part.queueFiles, part.units, part.blank)
	must.Hold(part.units >= 100, "RocketMQ's slave has too little to prove anything")
	return fmt.Sprintf("RocketMQ %s: %v, equal to the master's; equal to its own slave's from %d to %d (%d units)",
		f.q.Version, all, part.from, part.end, part.units)
}
