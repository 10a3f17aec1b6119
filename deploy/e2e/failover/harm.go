package failover

import (
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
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
	t.setHit(true, ids...)
	reconnect := []func(){t.disturb(h, ids...)}
	hosts := t.neighbour != nil && slices.Contains(ids, hostID) // the other pair loses its witness
	if hosts {
		t.neighbour.setHit(true, witnessID)
		reconnect = append(reconnect, t.neighbour.disturb(h, witnessID))
	}
	for _, id := range ids {
		t.hurt(h, id)
	}
	return func() {
		t.log.Printf("end of %s: %v", h, ids)
		t.excuse()
		for _, do := range reconnect {
			do()
		}
		if h == diskFull {
			t.must(t.disk.Free())
		}
		for _, id := range ids {
			t.must(faults.Resume(t.processes(id)...))
		}
		t.setHit(false, ids...)
		if hosts {
			t.neighbour.setHit(false, witnessID)
		}
	}
}

// suffer is a fault that lasts for a time.
func (t *trial) suffer(h harm, d time.Duration, ids ...int) {
	defer t.inflict(h, ids...)()
	t.wait(d)
}

// setHit notes whether nodes are under a fault, and when the others cease or begin to be a quorum.
func (t *trial) setHit(hit bool, ids ...int) {
	had := len(t.hit) <= t.required
	if hit {
		t.excuse()
		t.faults++
	}
	t.changed = time.Now()
	for _, id := range ids {
		delete(t.hit, id)
		if !hit {
			continue
		}
		t.hit[id] = true
		// In a pair, a fault of the slave stops puts too.
		if (id == t.role(0) || t.copies == 2 && id != witnessID) && t.probes.movedSince(t.changed.Add(-unnoticed)) {
			t.felled = append(t.felled, t.changed)
		}
	}
	if has := len(t.hit) <= t.required; has && !had {
		t.quorate = append(t.quorate, span{from: t.changed})
	} else if had && !has {
		t.quorate[len(t.quorate)-1].to = t.changed
	}
}

// processes returns those of a node or of the witness, the storage first.
func (t *trial) processes(id int) []*faults.Process {
	if id == witnessID {
		return []*faults.Process{t.witness.Process}
	}
	return t.Nodes[id].Processes()
}

// hurt does what a fault does to a machine.
func (t *trial) hurt(h harm, id int) {
	switch all := t.processes(id); h {
	case crashed:
		all[0].Kill()
	case dead:
		faults.Kill(all...)
	case frozen:
		for _, p := range all {
			p.Freeze(true)
		}
	case stopped:
		t.must(all[0].Terminate(healTime))
	case diskFull:
		t.must(t.disk.Fill())
	default:
	}
}

// disturb does what a fault does to the network, and returns what ends it.
func (t *trial) disturb(h harm, ids ...int) (heal func()) {
	meshes := []cluster.Mesh{t.links, t.streams}
	if t.witness != nil {
		meshes = append(meshes, t.witness.links)
	}
	var links []*faults.Link
	for _, mesh := range meshes {
		for pair, l := range mesh {
			for _, id := range ids {
				if h.disturbs(l, pair, id, t.role(0)) {
					must.Hold(t.linked, "the scene needs the setting linked for: %s", h)
					t.disturbed[l]++
					links = append(links, l)
				}
			}
		}
	}
	return func() {
		for _, l := range links {
			t.disturbed[l]--
			if t.disturbed[l] == 0 {
				l.Heal()
			}
		}
	}
}

// disturbs applies the harm of a node to the link from one of a pair of nodes to the other, if it reaches that link.
func (h harm) disturbs(l *faults.Link, pair [2]int, id, master int) bool {
	calls, send, receive := pair[0] == id, faults.Up, faults.Down
	if !calls {
		send, receive = receive, send
	}
	switch {
	case !calls && pair[1] != id:
		return false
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
		return false
	}
	return true
}
