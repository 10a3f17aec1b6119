package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// leastRounds is the number of rounds from which a median is believed.
const leastRounds = 5

// bodySize is the length of messages and entries.
const bodySize = 200

// settings are the flags.
type settings struct {
	rows           string
	loads, servers string
	ref            string
	rounds         int
	time           time.Duration
	sustain        time.Duration
	warmUp         int
	streamMiB      int
	inWindow       int
	disk           string
	congestion     string
	profile        string
	secure         bool
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	var s settings
	flag.StringVar(&s.rows, "rows", "", "rows to measure, as 3,15; empty: all")
	flag.StringVar(&s.loads, "loads", "", "loads of the rows that have named ones, as send1,live; empty: all")
	flag.StringVar(&s.servers, "servers", "", "servers of those rows and of idle, as broker,slave; empty: all")
	flag.StringVar(&s.ref, "ref", "", "commit to measure beside this revision, instead of other systems")
	flag.IntVar(&s.rounds, "rounds", leastRounds, "interleaved rounds; fewer than the default only to try something")
	flag.DurationVar(&s.time, "time", 500*time.Millisecond, "length of one measurement of puts, appends or a plain stream")
	flag.DurationVar(&s.sustain, "sustain", time.Minute, "length of one measurement of the load sustained")
	flag.IntVar(&s.warmUp, "warm", untilSteady, "rounds in which the JVMs compile; -1: until their CPU is steady")
	flag.IntVar(&s.streamMiB, "stream-mib", 960, "MiB of one catch-up stream, at most 1000")
	flag.IntVar(&s.inWindow, "in-window", 10_000_000, "messages in the large window of the rows dedup")
	flag.StringVar(&s.disk, "disk", tempOnDisk(), "folder for all files")
	flag.StringVar(&s.congestion, "congestion", "", "congestion control of storages and plain streams; empty: the system's")
	flag.StringVar(&s.profile, "profile", "", "folder for CPU profiles of the first round")
	flag.BoolVar(&s.secure, "secure", false, "give the servers of the rows production TLS and enforced rights")
	flag.Parse()
	err := must.Try(func() { run(ctx, s) })
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "\nbench:", err)
		os.Exit(1)
	}
}

// tempOnDisk returns the folder for temporary files, or /var/tmp where that folder is in memory.
func tempOnDisk() string {
	if inMemory(os.TempDir()) {
		return "/var/tmp"
	}
	return os.TempDir()
}

func inMemory(dir string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(dir, &fs) == nil && fs.Type == unix.TMPFS_MAGIC
}

func run(ctx context.Context, s settings) {
	must.Hold(s.rounds >= 1 && s.warmUp >= untilSteady && s.streamMiB >= 1 && s.streamMiB <= 1000,
		"-rounds must be 1 or more, -warm -1 or more, -stream-mib 1 to 1000")
	must.Hold(s.inWindow >= 1 && s.sustain >= time.Second, "-in-window must be 1 or more, and -sustain 1s or more")
	if s.ref != "" && s.servers == "" {
		s.servers = strings.Join([]string{toServices, toBroker, toSlave}, ",") // RocketMQ has no revisions
	}
	chosen := must.Get(narrow(must.Get(choose(rows(), s.rows, s.ref != "")), s.loads, s.servers))
	if s.secure {
		must.Do(checkSecure(chosen, s.servers))
	}
	if s.profile != "" {
		must.Do(os.MkdirAll(s.profile, 0o755))
	}
	r := &testbed{settings: s, chosen: chosen, began: time.Now()}
	must.Do(errors.Join(must.Try(func() { r.report(ctx) }), r.inRun.close()))
}

// report measures the rows, and prints their tables, also after the failure of a probe.
func (r *testbed) report(ctx context.Context) {
	r.open(ctx)
	got, err := r.measure(ctx, probesOf(r.chosen, r.ref != ""))
	few := ""
	if r.rounds < leastRounds {
		few = fmt.Sprintf(" (a median counts from %d on)", leastRounds)
	}
	fmt.Printf("\n%s, %d rounds%s in %.0f s\n", machine(r.settings), r.rounds, few, time.Since(r.began).Seconds())
	if r.ref != "" {
		fmt.Print(warmed(got), revisions(r.chosen, got, r.ref))
	} else {
		fmt.Print(table(r.chosen, got), measured(got), warmed(got), overRocketMQ(got), inProduction(r.chosen, got),
			overSeparateProxy(r.chosen, got))
	}
	must.Do(err)
}
