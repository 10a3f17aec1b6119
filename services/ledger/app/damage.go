package app

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/push"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

const damageRemedy = "wait until the other members have caught up and have a vote. Then stop this member, move its " +
	"folder away, and start it empty: it copies their log. A ledger of one node needs a copy of its folder, or " +
	"`tandemctl ledger purge` beyond the entry"

// The pause between two looks at the damage doubles with each handover, since every member may have the same damage.
const (
	minDamagePause = 500 * time.Millisecond
	maxDamagePause = time.Minute
)

// reportDamage adds this node's damaged entries to a status that has no more urgent problem. The node stays ready,
// because it still votes and takes appends.
func (a *app) reportDamage(out *ledgerv1.StatusResponse) {
	damaged := a.log.Damaged()
	if len(damaged) == 0 || out.GetReason() != "" {
		return
	}
	out.Reason, out.Remedy = fmt.Sprintf("the log of %s is damaged at entry %d", a.Self(), damaged[0]), damageRemedy
	if more := len(damaged) - 1; more > 0 {
		out.Reason += fmt.Sprintf(" and at %d more", more)
	}
}

// watchDamage logs damaged entries, and gives leadership away while a follower waits for one of them.
func (a *app) watchDamage(ctx context.Context) error {
	var logged []raft.Index
	for pause := minDamagePause; backoff.Sleep(ctx, pause); {
		damaged := a.log.Damaged()
		if len(damaged) == 0 {
			continue
		}
		if !slices.Equal(damaged, logged) {
			logged = damaged
			a.env.Logger.Error("the log of this node is damaged", slog.Any("entries", damaged),
				slog.String("remedy", damageRemedy))
		}
		if to := a.successorForDamage(ctx, slices.Max(damaged)); to != "" {
			pause = min(2*pause, maxDamagePause)
			a.env.Logger.Warn("handing leadership over, as a follower needs a damaged entry", slog.String("to", string(to)))
			if err := a.node.Transfer(ctx, to); err != nil {
				a.env.Logger.Warn("leadership was not handed over", slog.Any("error", err))
			}
		}
	}
	return nil
}

// successorForDamage returns a member that has the damaged entry, if this node leads and a follower lacks that entry.
func (a *app) successorForDamage(ctx context.Context, damaged raft.Index) raft.NodeID {
	lacks := func(p consensus.PeerStatus) bool {
		return p.State == push.Appending && p.Match < damaged && a.transport.Status(p.ID).Connected
	}
	s, err := a.node.Status(ctx)
	if err != nil || s.Role != consensus.Leader || !slices.ContainsFunc(s.Peers, lacks) {
		return ""
	}
	// In a fixed order, two damaged members could pass leadership back and forth beside a sound one.
	able := slices.DeleteFunc(s.Peers, lacks)
	rand.Shuffle(len(able), func(i, j int) { able[i], able[j] = able[j], able[i] })
	return a.best(able)
}
