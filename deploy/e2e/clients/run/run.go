package run

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// choice is a list of names or their first words, separated by commas; empty: all.
type choice string

// of returns the chosen names.
func (c choice) of(all []string) (names []string) {
	if c == "" {
		return all
	}
	for word := range strings.SplitSeq(string(c), ",") {
		fitting := slices.DeleteFunc(slices.Clone(all), func(n string) bool { return !strings.HasPrefix(n, word+"-") })
		if slices.Contains(all, word) {
			fitting = []string{word}
		}
		must.Hold(len(fitting) > 0, "%q is none of %s", word, strings.Join(all, ", "))
		names = append(names, fitting...)
	}
	return slices.DeleteFunc(slices.Clone(all), func(n string) bool { return !slices.Contains(names, n) })
}

// run is the scene of one layout.
type run struct {
	*rig.Run
	rights    bool
	clients   []*clients.Client
	scenarios []string
}

// startPause spreads the starts of the classic clients, which take most of their processor time.
const startPause = 2 * time.Second

// clientsPerCPU limits the client programs that run at once. Each has hundreds of threads, so more of them would starve
// the servers and one another until the clients' own timeouts of 3 s end.
const clientsPerCPU = 2

func (r *run) scenariosOf(c *clients.Client, layout string) []string {
	// With brokers, this layout changes the master every few seconds. A new classic consumer would never get its queues,
	// because each new master first gathers the groups' members for 6 s.
	if layout == restarts && clients.IsClassic(c.Name) && r.Form != cluster.Services {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(r.scenarios), func(n string) bool { return !applies(n, c.Name, layout) })
}

// prepare creates what the clients need. It returns the scenarios of each, and the accounts that try a wrong secret.
func (r *run) prepare(ctx context.Context, s *site, layout string) (wanted [][]string, impostors []string) {
	for _, c := range r.clients {
		names := r.scenariosOf(c, layout)
		for _, name := range names {
			s.create(ctx, name, c.Resource(layout, name))
		}
		wanted = append(wanted, names)
		if c.Name == clients.SpringStream { // the binder sends message traces by default
			names = append(slices.Clone(names), "trace")
			s.create(ctx, "trace", c.Resource(layout, "trace"))
		}
		if r.rights {
			s.createAccounts(ctx, stemOf(c, layout), names)
		}
		if slices.Contains(names, "err-secret") {
			impostors = append(impostors, stemOf(c, layout)+"-producer")
		}
	}
	return wanted, impostors
}

// play runs the gRPC clients and mqadmin, and then the classic ones, against a new cluster.
func (r *run) play(ctx context.Context, layout string) {
	s := &site{form: r.Form, rights: r.rights, ports: spawn.NewPorts()}
	defer s.close()
	s.start(ctx, layout, r.Run)
	wanted, impostors := r.prepare(ctx, s, layout)
	passed := make([]int, len(r.clients))
	var all errgroup.Group
	var first sync.WaitGroup // the gRPC clients, which are listed first
	classics := 0
	running := make(chan struct{}, clientsPerCPU*runtime.NumCPU())
	for i, c := range r.clients {
		delay := time.Duration(classics) * startPause
		if len(wanted[i]) == 0 {
			continue
		} else if clients.IsClassic(c.Name) {
			classics++
		} else {
			first.Add(1)
		}
		all.Go(func() error {
			if !clients.IsClassic(c.Name) {
				defer first.Done()
			} else if c.Name != clients.Admin { // that one takes longest, and mostly waits
				first.Wait() // more processes at once would starve the clients, whose scenarios have time limits
				backoff.Sleep(ctx, delay)
			}
			if c.Name != clients.Admin {
				running <- struct{}{}
				defer func() { <-running }()
			}
			return must.Try(func() { passed[i] = r.judge(ctx, s, c, layout, wanted[i]) })
		})
	}
	var err error // collected, so that a failure hides neither the clients' results nor the death of a process
	if layout == restarts {
		playing, over := context.WithCancel(ctx)
		go func() { _ = all.Wait(); over() }() // its error is returned below
		err = must.Try(func() { r.Note(layout+": stops of a proxy", "%d", s.restartProxies(playing)) })
	}
	err = errors.Join(err, all.Wait())
	for i, c := range r.clients {
		if n := len(wanted[i]); n > 0 {
			r.Check(layout+": scenarios of "+c.Name, passed[i], strconv.Itoa(n), passed[i] == n)
		}
	}
	if r.rights {
		err = errors.Join(err, must.Try(func() { s.judgeDenials(ctx, layout, impostors, &r.Report) }))
	}
	for _, g := range s.groups {
		err = errors.Join(err, g.Deaths())
	}
	must.Do(err)
}

// judge runs a client's program, prints its results, and returns how many scenarios have passed.
func (r *run) judge(ctx context.Context, s *site, c *clients.Client, layout string, names []string) int {
	home := filepath.Join(r.Root, c.Name)
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	must.Do(os.MkdirAll(home, 0o755))
	cmd := c.Command(ctx, home, s.address(c), layout, names)
	if r.rights {
		cmd.Env = append(cmd.Env, "TANDEM_ACCESS_KEY="+stemOf(c, layout), "TANDEM_SECRET_KEY="+secret)
	}
	out, in := io.Pipe()
	cmd.Stdout = in
	p := must.Get(spawn.Start(c.Name, home+".log", cmd))
	go func() { _ = in.CloseWithError(p.Finish(ctx)) }() // never fails
	passed, lines := 0, bufio.NewScanner(out)
	for lines.Scan() {
		if lines.Text() == "kill the master" {
			s.killMaster(ctx)
			must.Do(os.WriteFile(filepath.Join(home, "killed"), nil, 0o600))
		}
		if lines.Text() == "reload the relay" {
			s.relay.reloadNow(ctx)
			r.Say("the relay is reloaded during a job of %s", c.Name)
		}
		var result struct {
			Scenario, Detail string
			OK               bool
		}
		if json.Unmarshal(lines.Bytes(), &result) != nil || result.Scenario == "" {
			continue // the client's own log
		}
		verdict := "FAIL"
		if result.OK && rightReason(result.Scenario, result.Detail) {
			verdict = "ok"
			passed++
		}
		r.Say("%-4s %s %s: %s", verdict, c.Name, result.Scenario, result.Detail)
	}
	must.Do(lines.Err())
	return passed
}
