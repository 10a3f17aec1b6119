package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/pkg/backoff"
)

// patience bounds each wait. It is above the minute for which a message in flight at a lost node can stay invisible.
const patience = 3 * time.Minute

// story is one run. One goroutine directs it.
type story struct {
	*cluster.Report
	*kube
	load *load

	form         string
	brokerGroups []string
	endpoint     string // of the Service
}

func main() {
	form := flag.String("form", "broker", "what is installed first: broker or services")
	scenes := flag.String("scenes", "all", "all, or some of brokers,ledger")
	flag.Parse()
	cluster.Main("kubernetes", func(ctx context.Context, dir string, report *cluster.Report) (err error) {
		if *form != "broker" && *form != "services" {
			return fmt.Errorf("-form %s: write broker or services", *form)
		}
		chosen := strings.Split(strings.Replace(*scenes, "all", "brokers,ledger", 1), ",")
		if slices.ContainsFunc(chosen, func(name string) bool { return name != "brokers" && name != "ledger" }) {
			return fmt.Errorf("-scenes %s: write all, or some of brokers,ledger", *scenes)
		}
		var programs map[string][]string
		if slices.Contains(chosen, "brokers") {
			if programs, err = clients.Steady(ctx, dir); err != nil {
				return err
			}
		}
		s := &story{Report: report, form: *form, brokerGroups: []string{"a", "b"}}
		s.Say("starting the cluster")
		s.kube, err = startKube(ctx, dir)
		defer func() { err = errors.Join(err, s.stop(ctx)) }()
		if err != nil {
			return err
		}
		if slices.Contains(chosen, "ledger") {
			err = s.playLedger(ctx)
		}
		if err == nil && slices.Contains(chosen, "brokers") {
			err = s.play(ctx, dir, programs)
		}
		if err != nil {
			state, _ := s.run(ctx, "kubectl describe pods") // the error above says more than this one
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, "pods.txt"), []byte(state), 0o600))
		}
		return err
	})
}

func (s *story) play(ctx context.Context, dir string, programs map[string][]string) (err error) {
	s.Say("helm install --wait, form %s", s.form)
	if err := s.install(ctx); err != nil {
		return err
	}
	if err := s.createTables(ctx); err != nil {
		return err
	}
	s.load, err = startLoad(ctx, s.kube, dir, s.endpoint, programs)
	defer s.load.stop()
	for _, step := range []struct {
		name string
		do   func(context.Context) error
	}{
		{"the clients start", func(context.Context) error { return err }},
		{"a master's pod is deleted", func(ctx context.Context) error { return s.deleteMaster(ctx, "a", "") }},
		{"a master's pod is killed", func(ctx context.Context) error { return s.deleteMaster(ctx, "b", "--now") }},
		{"wrong upgrades", s.tryWrongUpgrades},
		{"an upgrade adds a broker group", s.addBrokerGroup},
		{"a topic is extended to it", s.extendTopic},
		{"an upgrade changes the form", s.changeForm},
	} {
		s.Say("%s", step.name)
		began := time.Now()
		if err := step.do(ctx); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
		if err := s.audit(ctx, step.name, began); err != nil {
			return fmt.Errorf("after %q: %w", step.name, err)
		}
	}
	a, err := s.load.account()
	if err != nil {
		return err
	}
	s.None("FIFO messages out of order", a.disordered())
	s.Note("consumptions", "%d, and %d repeats", len(a.consumed), a.repeats())
	s.load.stop()
	s.Say("helm uninstall and install")
	return s.reinstall(ctx)
}

// audit waits until all groups are ready again, the clients send, and all that was confirmed until then is consumed.
func (s *story) audit(ctx context.Context, step string, began time.Time) error {
	if err := s.awaitBrokerGroups(ctx); err != nil {
		return err
	}
	var a *account
	awaitAccount := func(what string, ok func() bool) error {
		return await(ctx, func() (err error) {
			if a, err = s.load.account(); err == nil && !ok() {
				err = errors.New(what)
			}
			return err
		})
	}
	ended, senders := time.Now(), len(s.load.processes)*len(topics)
	err := awaitAccount("a client does not send", func() bool { return a.senders(ended) == senders })
	if err != nil {
		return err
	}
	ended = time.Now()
	if err = awaitAccount("messages are missing", func() bool { return len(a.missing(ended)) == 0 }); a == nil {
		return err
	}
	s.None(step+": messages missed", a.missing(ended))
	s.Note("  sends", "%d confirmed, %d failed, longest pause %.1f s", len(a.between("sent", began, ended)),
		len(a.between("unsent", began, ended)), a.longestPause(began).Seconds())
	return errors.Join(err, s.checkNoRestarts(ctx))
}

func (s *story) checkNoRestarts(ctx context.Context) error {
	out, err := s.run(ctx, "kubectl get pods -o jsonpath={..restartCount}")
	if err == nil && strings.Trim(out, "0 ") != "" {
		return fmt.Errorf("a container has restarted; the counts: %s", out)
	}
	return err
}

// await repeats try until it succeeds. When patience ends, it returns the last error.
func await(ctx context.Context, try func() error) error {
	for end := time.Now().Add(patience); ; {
		if err := try(); err == nil || time.Now().After(end) || !backoff.Sleep(ctx, 500*time.Millisecond) {
			return err
		}
	}
}
