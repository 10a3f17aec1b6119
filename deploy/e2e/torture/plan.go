package main

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/faults"
	"github.com/tandemlog/tandem/deploy/e2e/rounds"
	"github.com/tandemlog/tandem/pkg/backoff"
)

// Kinds of faults.
const (
	kill      rounds.Kind = "kill -9"
	freeze    rounds.Kind = "SIGSTOP"
	cutLinks  rounds.Kind = "cut links of"    // gRPC, to and from the node
	cutRaw    rounds.Kind = "cut raw port of" // the stream to its slaves
	tear      rounds.Kind = "tear stream of"  // in the middle of a frame
	stallRaw  rounds.Kind = "stall stream of" // black hole
	stallAll  rounds.Kind = "stall all of"    // black hole, both ways, gRPC too
	slowAll   rounds.Kind = "delay links of"
	promote   rounds.Kind = "promote"
	demotion  rounds.Kind = "demote master and promote"
	usurped   rounds.Kind = "stall stream of master, kill -9 it and promote"
	overtaken rounds.Kind = "stall stream of master, SIGSTOP it and promote"
	parted    rounds.Kind = "stall stream of master, cut all its links and promote"
)

// roles that a fault can be meant for.
const roles = 3

func (*torture) Plan(r rounds.Dice) rounds.Plan {
	weighted := []rounds.Kind{
		kill, kill, kill, kill, freeze, freeze, freeze, cutLinks, cutRaw, cutRaw, tear, tear, stallRaw, stallAll, slowAll, promote, promote, demotion,
		usurped, overtaken, overtaken, parted, parted,
	}
	p := rounds.Plan{Lasts: r.Millis(1000, 3000)}
	for range 2 + r.IntN(5) {
		f := rounds.Fault{
			Kind: weighted[r.IntN(len(weighted))], Role: r.IntN(roles), Lasts: r.Millis(20, 1000), Amount: r.Int64N(40),
			At: r.Within(p.Lasts - 200*time.Millisecond),
		}
		if f.Kind == tear {
			f.Amount = r.Int64N(20000) // bytes
		}
		switch f.Kind {
		case promote, demotion, usurped, overtaken, parted:
			f.Role = 1 + r.IntN(roles-1)
		}
		p.Faults = append(p.Faults, f)
	}
	return p
}

func (t *torture) inflict(ctx context.Context, f rounds.Fault) {
	c, count := t.group, t.Faults.Count
	master, _ := c.master(ctx)
	id := (master + f.Role) % len(c.Nodes)
	n := c.Nodes[id].Storage()
	count(string(f.Kind))
	switch f.Kind {
	case kill:
		n.Kill()
		backoff.Sleep(ctx, f.Lasts)
		_ = n.Start() // heal starts it again and reports why not
	case freeze:
		n.Freeze(true)
		backoff.Sleep(ctx, f.Lasts)
		n.Freeze(false)
	case promote:
		if err := c.promote(ctx, id); err != nil {
			count("promote refused")
		}
	case demotion:
		if err := c.demote(ctx, master); err != nil {
			count("demote refused")
		}
		backoff.Sleep(ctx, f.Lasts/4)
		if err := c.promote(ctx, id); err != nil {
			count("promote refused")
		}
	case usurped, overtaken, parted:
		c.overthrow(ctx, f, master, id, count)
	default:
		ps := c.disturbLinks(f, id)
		backoff.Sleep(ctx, f.Lasts)
		for _, p := range ps {
			p.Heal()
		}
	}
}

// overthrow promotes a slave while the master has what no slave has, and cannot be asked.
func (c *group) overthrow(ctx context.Context, f rounds.Fault, master, id int, count func(string)) {
	old := c.Nodes[master].Storage()
	c.raw[master].Hold(faults.Up, faults.Down)
	alone := time.Duration(20+f.Amount) * time.Millisecond // puts pile up
	if f.Amount%2 == 1 {
		alone = slaveGone + f.Lasts/2 // the master gives its slaves up
	}
	backoff.Sleep(ctx, alone)
	var cut []*faults.Link
	switch f.Kind {
	case usurped:
		old.Kill()
	case overtaken:
		old.Freeze(true)
	default:
		cut = c.disturbLinks(rounds.Fault{Kind: cutLinks}, master)
	}
	if err := c.promote(ctx, id); err != nil {
		count("promote refused")
	}
	backoff.Sleep(ctx, f.Lasts)
	for _, p := range append(cut, c.raw[master]) {
		p.Heal()
	}
	old.Freeze(false)
	_ = old.Start() // heal starts it again and reports why not
}

// disturbLinks does to the network what the fault says and returns the proxies to heal.
func (c *group) disturbLinks(f rounds.Fault, id int) []*faults.Link {
	ps := []*faults.Link{c.raw[id]}
	if f.Kind == cutLinks || f.Kind == stallAll || f.Kind == slowAll {
		for pair, p := range c.links {
			if pair[0] == id || pair[1] == id {
				ps = append(ps, p)
			}
		}
	}
	for _, p := range ps {
		switch f.Kind {
		case cutLinks, cutRaw:
			p.Cut()
		case tear:
			p.CutAfter(faults.Down, f.Amount)
		case stallRaw, stallAll:
			p.Hold(faults.Up, faults.Down)
		case slowAll:
			p.Slow(time.Duration(f.Amount) * time.Millisecond)
		}
	}
	return ps
}
