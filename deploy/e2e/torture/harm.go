package main

import (
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/faults"
)

// harm is a fault of one node of a trial.
type harm string

const (
	crashed    harm = "kill -9 of the storage"
	dead       harm = "kill -9" // of config sync too
	frozen     harm = "SIGSTOP"
	stopped    harm = "SIGTERM"
	diskFull   harm = "full disk" // n0 only
	isolated   harm = "all packets lost"
	rejected   harm = "all connections refused"
	mute       harm = "packets to the others lost"
	deaf       harm = "packets from the others lost"
	noCallsOut harm = "connections to the others lost"
	noCallsIn  harm = "connections from the others lost"
	masterless harm = "packets to and from the master lost"
)

// inflict begins a fault on nodes that have none, and returns what ends it.
func (t *trial) inflict(h harm, ids ...int) (heal func()) {
	if t.ctx.Err() != nil {
		return func() {}
	}
	t.log.Printf("%s: %v", h, ids)
	var links []*faults.Link
	for _, id := range ids {
		if id == t.role(0) && t.probes.movedSince(time.Now().Add(-unnoticed)) {
			t.felled = append(t.felled, time.Now())
		}
		t.setHit(id, true)
		t.hurt(h, id)
		links = append(links, t.disturb(h, id)...)
	}
	return func() {
		t.log.Printf("end of %s: %v", h, ids)
		for _, l := range links {
			t.disturbed[l]--
			if t.disturbed[l] == 0 {
				l.Heal()
			}
		}
		if h == diskFull {
			t.must(t.disk.Free())
		}
		for _, id := range ids {
			t.must(faults.Resume(t.Nodes[id].Processes()...))
			t.setHit(id, false)
		}
	}
}

// suffer is a fault that lasts for a time.
func (t *trial) suffer(h harm, d time.Duration, ids ...int) {
	defer t.inflict(h, ids...)()
	t.wait(d)
}

// setHit notes whether a node is under a fault, and when the others cease or begin to be a quorum.
func (t *trial) setHit(id int, hit bool) {
	had := len(t.hit) <= t.required
	delete(t.hit, id)
	if hit {
		t.hit[id] = true
	}
	if has := len(t.hit) <= t.required; has && !had {
		t.quorate = append(t.quorate, span{from: time.Now()})
	} else if had && !has {
		t.quorate[len(t.quorate)-1].to = time.Now()
	}
}

// hurt does what a fault does to a machine.
func (t *trial) hurt(h harm, id int) {
	switch h {
	case crashed:
		t.Nodes[id].Storage().Kill()
	case dead:
		faults.Kill(t.Nodes[id].Processes()...)
	case frozen:
		for _, p := range t.Nodes[id].Processes() {
			p.Freeze(true)
		}
	case stopped:
		t.must(t.Nodes[id].Storage().Terminate(healTime))
	case diskFull:
		t.must(t.disk.Fill())
	default:
	}
}

// disturb does what a fault does to the network, and returns the links.
func (t *trial) disturb(h harm, id int) (links []*faults.Link) {
	master := t.role(0)
	for pair := range t.links {
		calls, send, receive := pair[0] == id, faults.Up, faults.Down
		if !calls {
			send, receive = receive, send
		}
		for _, l := range []*faults.Link{t.links[pair], t.streams[pair]} {
			switch {
			case !calls && pair[1] != id:
				continue
			case h == rejected:
				l.Cut()
			case h == mute:
				l.Hold(send)
			case h == deaf:
				l.Hold(receive)
			case h == isolated, h == noCallsOut && calls, h == noCallsIn && !calls,
				h == masterless && (pair[0] == master || pair[1] == master):
				l.Hold(send, receive)
			default:
				continue
			}
			t.disturbed[l]++
			links = append(links, l)
		}
	}
	return links
}
