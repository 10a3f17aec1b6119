package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// choice is a list of names or their first words, separated by commas; empty: all.
type choice string

// of returns the chosen names.
func (c choice) of(all []string) (names []string, err error) {
	if c == "" {
		return all, nil
	}
	for word := range strings.SplitSeq(string(c), ",") {
		fitting := slices.DeleteFunc(slices.Clone(all), func(n string) bool { return !strings.HasPrefix(n, word+"-") })
		if slices.Contains(all, word) {
			fitting = []string{word}
		}
		if len(fitting) == 0 {
			return nil, fmt.Errorf("%q is none of %s", word, strings.Join(all, ", "))
		}
		names = append(names, fitting...)
	}
	return slices.DeleteFunc(slices.Clone(all), func(n string) bool { return !slices.Contains(names, n) }), nil
}

// run is one run of the command.
type run struct {
	bin       string
	form      cluster.Form
	rights    bool
	clients   []*clients.Client
	scenarios []string
	report    *cluster.Report
}

func main() {
	bin := flag.String("bin", "bin", "folder of Tandem's binaries")
	who := flag.String("clients", "", "clients or languages, separated by commas; empty: all")
	only := flag.String("only", "", "scenarios; empty: all")
	where := flag.String("layouts", "", "one, two, brokers, restarts, failover; empty: all")
	quick := flag.Bool("quick", false, "the choice of CI")
	secured := flag.Bool("rights", false, "enforce rights, and give each client the least grants")
	var form cluster.Form
	cluster.FormFlag(&form)
	if flag.Parse(); *quick {
		*who, *where = clients.Java+",python,node,go,"+clients.Classic+","+clients.ClassicGo+",mqadmin", "two"
		*only = "send-receive,push,sql-filter,fifo-retry,three-topics,recall,tx-check,err,request-reply,admin"
	}
	cluster.Main("clients", func(ctx context.Context, dir string, report *cluster.Report) error {
		all := []string{
			clients.Java, clients.JavaOld, clients.Python, clients.Node, clients.Rust, clients.Go,
			clients.Classic, clients.ClassicOld, clients.ClassicVIP, clients.ClassicGo, clients.ClassicGoNext,
			clients.ClassicCpp, clients.Admin,
		}
		names, errWho := choice(*who).of(all)
		chosen, errOnly := choice(*only).of(scenarios)
		layouts, errWhere := choice(*where).of([]string{one, two, brokers, restarts, failover})
		if err := errors.Join(errWho, errOnly, errWhere); err != nil {
			return err
		}
		if !*secured {
			chosen = slices.DeleteFunc(slices.Clone(chosen), func(n string) bool { return slices.Contains(rightsOnly, n) })
		}
		r := &run{bin: *bin, form: form, rights: *secured, scenarios: chosen, report: report}
		for _, name := range names {
			report.Say("preparing %s", name)
			c, err := clients.Install(ctx, name)
			if err == nil && name == clients.Python {
				err = compareProtos(ctx, c, report)
			}
			if err != nil {
				return err
			}
			r.clients = append(r.clients, c)
		}
		for _, layout := range layouts {
			if err := r.play(ctx, layout, filepath.Join(dir, layout)); err != nil {
				return fmt.Errorf("layout %s: %w", layout, err)
			}
		}
		return nil
	})
}

// startPause spreads the starts of the classic clients, which take most of their processor time.
const startPause = 2 * time.Second

func (r *run) scenariosOf(c *clients.Client, layout string) []string {
	return slices.DeleteFunc(slices.Clone(r.scenarios), func(n string) bool { return !applies(n, c.Name, layout) })
}

// prepare creates what the clients need. It returns the scenarios of each, and the accounts that try a wrong secret.
func (r *run) prepare(ctx context.Context, s *site, layout string) (wanted [][]string, impostors []string, err error) {
	for _, c := range r.clients {
		names := r.scenariosOf(c, layout)
		for _, name := range names {
			err = errors.Join(err, s.create(ctx, name, c.Resource(layout, name)))
		}
		if wanted = append(wanted, names); r.rights && err == nil {
			err = s.createAccounts(ctx, stemOf(c, layout), names)
		}
		if slices.Contains(names, "err-secret") {
			impostors = append(impostors, stemOf(c, layout)+"-producer")
		}
	}
	return wanted, impostors, err
}

// play runs the gRPC clients and mqadmin at once, and then the classic ones, against a new cluster.
func (r *run) play(ctx context.Context, layout, dir string) error {
	if !slices.ContainsFunc(r.clients, func(c *clients.Client) bool { return len(r.scenariosOf(c, layout)) > 0 }) {
		return nil
	}
	s := &site{form: r.form, rights: r.rights, ports: spawn.NewPorts()}
	defer s.close()
	if err := s.start(ctx, layout, r.bin, dir); err != nil {
		return err
	}
	wanted, impostors, err := r.prepare(ctx, s, layout)
	if err != nil {
		return err
	}
	passed := make([]int, len(r.clients))
	var all errgroup.Group
	var first sync.WaitGroup // the gRPC clients, which are listed first
	classics := 0
	for i, c := range r.clients {
		delay := time.Duration(classics) * startPause
		if len(wanted[i]) == 0 {
			continue
		} else if clients.IsClassic(c.Name) {
			classics++
		} else {
			first.Add(1)
		}
		all.Go(func() (err error) {
			if !clients.IsClassic(c.Name) {
				defer first.Done()
			} else if c.Name != clients.Admin { // that one takes longest, and mostly waits
				first.Wait() // more processes at once would starve the clients, whose scenarios have time limits
				backoff.Sleep(ctx, delay)
			}
			passed[i], err = r.judge(ctx, s, c, filepath.Join(dir, c.Name), layout, wanted[i])
			return err
		})
	}
	if layout == restarts {
		running, over := context.WithCancel(ctx)
		go func() { _ = all.Wait(); over() }() // its error is returned below
		var n int
		n, err = s.restartProxies(running)
		r.report.Note(layout+": stops of a proxy", "%d", n)
	}
	err = errors.Join(err, all.Wait())
	for i, c := range r.clients {
		if n := len(wanted[i]); n > 0 {
			r.report.Check(layout+": scenarios of "+c.Name, passed[i], strconv.Itoa(n), passed[i] == n)
		}
	}
	if r.rights {
		err = errors.Join(err, s.judgeDenials(ctx, layout, impostors, r.report))
	}
	for _, g := range s.groups {
		err = errors.Join(err, g.Deaths())
	}
	return err
}

// judge runs a client's program, prints its results, and returns how many scenarios have passed.
func (r *run) judge(
	ctx context.Context, s *site, c *clients.Client, home, layout string, names []string,
) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	if err := os.MkdirAll(home, 0o755); err != nil {
		return 0, err
	}
	cmd := c.Command(ctx, home, s.address(c), layout, names)
	if r.rights {
		cmd.Env = append(cmd.Env, "TANDEM_ACCESS_KEY="+stemOf(c, layout), "TANDEM_SECRET_KEY="+secret)
	}
	out, in := io.Pipe()
	cmd.Stdout = in
	p, err := spawn.Start(c.Name, home+".log", cmd)
	if err != nil {
		return 0, err
	}
	go func() { _ = in.CloseWithError(p.Finish(ctx)) }() // never fails
	passed, lines := 0, bufio.NewScanner(out)
	for lines.Scan() {
		if lines.Text() == "kill the master" {
			err = errors.Join(err, s.killMaster(ctx), os.WriteFile(filepath.Join(home, "killed"), nil, 0o600))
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
		r.report.Say("%-4s %s %s %s: %s", verdict, layout, c.Name, result.Scenario, result.Detail)
	}
	return passed, errors.Join(err, lines.Err())
}
