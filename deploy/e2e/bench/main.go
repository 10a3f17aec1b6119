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
)

// leastRounds are those from which a median is believed.
const leastRounds = 5

// bodySize is that of messages and entries.
const bodySize = 200

// settings are the flags.
type settings struct {
	rows           string
	loads, servers string
	ref            string
	rounds         int
	time           time.Duration
	warmUp         int
	streamMiB      int
	disk, mem      string
	congestion     string
	profile        string
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	var s settings
	flag.StringVar(&s.rows, "rows", "", "rows to measure, as 3,4; empty: all")
	flag.StringVar(&s.loads, "loads", "", "loads of the rows applications and classic, as send1,live; empty: all")
	flag.StringVar(&s.servers, "servers", "", "servers of those rows and of idle, as broker,stub; empty: all")
	flag.StringVar(&s.ref, "ref", "", "commit to measure beside this revision, instead of other systems")
	flag.IntVar(&s.rounds, "rounds", leastRounds, "interleaved rounds; fewer than the default only to try something")
	flag.DurationVar(&s.time, "time", 500*time.Millisecond, "length of one measurement of puts, appends or a plain stream")
	flag.IntVar(&s.warmUp, "warm", 2, "rounds of the rows with Java clients that do not count, for the JVMs to compile")
	flag.IntVar(&s.streamMiB, "stream-mib", 960, "MiB of one catch-up stream, at most 1000")
	flag.StringVar(&s.disk, "disk", os.TempDir(), "folder for the files of streams and of the rows on a disk")
	flag.StringVar(&s.mem, "mem", memory(), "folder for all other files")
	flag.StringVar(&s.congestion, "congestion", "", "congestion control of storages and plain streams; empty: the system's")
	flag.StringVar(&s.profile, "profile", "", "folder for CPU profiles of the first round")
	flag.Parse()
	err := run(ctx, s)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "\nbench:", err)
		os.Exit(1)
	}
}

// memory is a folder in memory where the system has one with room for the logs of a round.
func memory() string {
	const folder, room = "/dev/shm", 6 << 30
	var fs syscall.Statfs_t
	if err := syscall.Statfs(folder, &fs); err == nil && fs.Bavail*uint64(fs.Bsize) >= room { //nolint:gosec // a block size
		return folder
	}
	return os.TempDir()
}

func run(ctx context.Context, s settings) (err error) {
	if s.rounds < 1 || s.warmUp < 0 || s.streamMiB < 1 || s.streamMiB > 1000 {
		return errors.New("-rounds must be 1 or more, -warm 0 or more, -stream-mib 1 to 1000")
	}
	chosen, err := choose(rows(), s.rows, s.ref != "")
	if err == nil {
		chosen, err = narrow(chosen, s.loads, s.servers)
	}
	if err != nil {
		return err
	}
	if s.profile != "" {
		if err := os.MkdirAll(s.profile, 0o755); err != nil {
			return err
		}
	}
	began := time.Now()
	r, err := newRig(ctx, s)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.close()) }()
	got, err := r.measure(ctx, probesOf(chosen, s.ref != ""))
	if err != nil {
		return err
	}
	few := ""
	if s.rounds < leastRounds {
		few = fmt.Sprintf(" (a median counts from %d on)", leastRounds)
	}
	fmt.Printf("%s, %d rounds%s in %.0f s\n\n", machine(s), s.rounds, few, time.Since(began).Seconds())
	if s.ref != "" {
		fmt.Print(revisions(chosen, got, s.ref))
		return nil
	}
	fmt.Printf("%s\n%s", table(chosen, got), measured(got))
	return nil
}

// results are what was measured: for each revision its rounds.
type results struct {
	probes  []probe
	rounds  [][]round         // by revision, then by round
	missing map[string]string // why a probe could not be measured
}

// measure measures each probe once a round, for one revision after the other; who comes first changes from round to round.
func (r *rig) measure(ctx context.Context, probes []probe) (*results, error) {
	got := &results{probes: probes, missing: map[string]string{}}
	for range r.revisions {
		rounds := make([]round, r.rounds)
		for i := range rounds {
			rounds[i] = round{}
		}
		got.rounds = append(got.rounds, rounds)
	}
	for n, part := range parts(probes) {
		first := 0
		if len(part) > 0 && (part[0].part == idleQueues || part[0].part == applications) {
			first = -r.warmUp // round 0 overwrites what these find
		}
		for i := first; i < r.rounds; i++ {
			r.profiling = i == 0 && r.profile != ""
			for _, p := range part {
				if got.missing[p.name] != "" {
					continue
				}
				if i > 0 && p.part == once {
					got.repeat(p.name, i)
					continue
				}
				fmt.Fprintf(os.Stderr, "\r\x1b[Kpart %d of 5, round %d of %d: %s ", n+1, i+1, r.rounds, p.name)
				if err := r.probe(ctx, p, max(i, 0), got); err != nil {
					return nil, errors.Join(fmt.Errorf("%s: %w", p.name, err), r.endRound())
				}
			}
			if err := r.endRound(); err != nil {
				return nil, err
			}
		}
	}
	fmt.Fprint(os.Stderr, "\r\x1b[K")
	return got, nil
}

// probe measures one thing for all revisions.
func (r *rig) probe(ctx context.Context, p probe, i int, got *results) error {
	for k := range r.revisions {
		k = (k + i) % len(r.revisions)
		numbers, err := p.run(ctx, r.revisions[k], p.name)
		if errors.As(err, new(absent)) {
			got.missing[p.name] = err.Error()
			return nil
		}
		if err != nil && p.part >= besideRedis && ctx.Err() == nil {
			fmt.Fprintf(os.Stderr, "\nbench: %s: %v\n", p.name, err)
			got.lack(p.part, err)
			return nil
		}
		if err != nil {
			return err
		}
		got.rounds[k][i][p.name] = numbers
	}
	return nil
}

// absent is the error of a probe that needs what this machine or this revision does not have. Its rows are left out.
type absent struct{ error }

// lack notes why another system cannot be measured.
func (got *results) lack(other part, why error) {
	line, _, _ := strings.Cut(why.Error(), "\n")
	for _, p := range got.probes {
		if p.part == other {
			got.missing[p.name] = line
		}
	}
}

// repeat lets what was measured in the first round count in the others too.
func (got *results) repeat(probe string, i int) {
	for _, rounds := range got.rounds {
		rounds[i][probe] = rounds[0][probe]
	}
}
