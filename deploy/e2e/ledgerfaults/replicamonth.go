package ledgerfaults

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
)

// This file has what a service meets in its first month: a distant replica, a peak, a release and a full disk.

const farRoundTrip = 150 * time.Millisecond

// moveAway starts an empty replica far from the ledger.
func (s *storeScene) moveAway(ctx context.Context, id int) {
	s.Say("r%d starts empty, %v from the ledger", id, farRoundTrip)
	// The replica's first address must lead. Any other member would name the leader by an address without the delay.
	must.Do(s.group.Await(ctx, "the transfer of leadership", func() bool {
		leader, _ := s.leading(ctx, 0)
		if leader != id { // One that fails is made again.
			_, _ = ledgerv1.NewElectionServiceClient(s.group.conns[leader]).
				TransferLeadership(ctx, &ledgerv1.TransferLeadershipRequest{Target: s.group.nodes[id].Name})
		}
		return leader == id
	}))
	r := s.replicas[id]
	r.wipe()
	for _, link := range r.links {
		link.Delay(faults.Up, farRoundTrip/2)
		link.Delay(faults.Down, farRoundTrip/2)
	}
	must.Do(r.Start())
	s.load.askOnly(ctx, id, request{verb: kvGet})
	s.awaitCommandsAt(ctx, id)
	began := time.Now()
	s.load.askOnly(ctx, id, request{verb: kvGet})
	took := time.Since(began)
	s.Check("a read at the distant replica", took.Round(time.Millisecond), "at least the round trip", took >= farRoundTrip)
	must.Do(s.apps.Heal())
}

// overload offers five times the capacity of Apply to one replica.
func (s *storeScene) overload(ctx context.Context, id int) {
	s.Say("r%d gets five times what it can apply", id)
	var got struct{ Confirmed, Unknown, Refused, Applied, Capacity int }
	must.Do(json.Unmarshal([]byte(must.Get(s.load.ask(ctx, id, request{verb: "flood"}))), &got))
	part := float64(got.Confirmed) / float64(got.Capacity)
	s.Check("the part of the capacity that is confirmed", fmt.Sprintf("%.2f", part), ">= 0.8", part >= 0.8)
	s.Check("applied commands of the overload", fmt.Sprintf("%+v", got), "all confirmed ones, and no refused one",
		got.Refused > 0 && got.Applied >= got.Confirmed && got.Applied <= got.Confirmed+got.Unknown)
	s.awaitCommands(ctx)
}

// release upgrades the replicas in turn, and submits a new kind of command before the last one's turn. Release 2 takes
// snapshots only on request, and r2 does not purge, so that fillDisk can choose what the log has.
func (s *storeScene) release(ctx context.Context) {
	s.Say("a rolling release submits a new command too early")
	for id, r := range s.replicas {
		if id == copies-1 {
			r.Excuse(true)
			q := request{verb: kvSet, key: "release", value: "2"}
			q.id, _, _ = s.load.insist(ctx, 0, request{verb: "id"})
			s.load.do(ctx, 0, q)
			s.awaitStop(ctx, r, "a replica of release 1", "stopped by a later release")
			r.Excuse(false)
		}
		r.Kill()
		r.Settings = append(r.Settings, "release=2", fmt.Sprint("after=", 1<<40), fmt.Sprint("purge=", id != copies-1))
		must.Do(r.Start())
		s.awaitCommandsAt(ctx, id)
	}
	got := s.load.askOnly(ctx, copies-1, request{verb: kvGet, key: "release"})
	s.Check("the new command's value after the last upgrade", got, "2", got == "2")
}

// fillDisk fills the members' disk while the log has entries before its newest snapshot. Their room must be won back
// without help. When that is used up too, the error must name the disk.
func (s *storeScene) fillDisk(ctx context.Context) {
	if s.group.disk == nil {
		s.Note("a full disk", "NOT PLAYED, as no tmpfs may be mounted here")
		return
	}
	s.Say("the members' disk is full")
	const before, afterwards = 60, 15 // These are commands of 100 KiB.
	pad := request{verb: "pad"}
	for range before {
		s.load.askOnly(ctx, 0, pad)
	}
	s.load.askOnly(ctx, copies-1, request{verb: "snapshot"})
	must.Do(s.group.disk.Fill())
	var err error
	confirmed := -1
	for ; err == nil; confirmed++ {
		_, err = s.load.ask(ctx, 0, pad)
	}
	s.Check("large commands that a full ledger takes by itself", confirmed, fmt.Sprint(">= ", afterwards), confirmed >= afterwards)
	_, err = s.load.ask(ctx, 0, pad)
	s.Check("the error of a ledger that stays full", err, "no space left", strings.Contains(fmt.Sprint(err), "no space left"))
	s.group.heal()
	s.awaitCommands(ctx)
}
