package client

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

const (
	// maxGroupStreams limits the streams for checks to half of the 4,096 streams of a connection, so that the other
	// half stays free for puts.
	maxGroupStreams = 2048
	// idleGroup is a producer group that never gets a check, because a proxy names its producer groups after topics.
	// The relay always keeps a stream open for it, so that it notices a change of the master even without producers.
	idleGroup = rocketmq.SystemPrefix + "RELAY"
)

// serveByGroup replaces serve for a master of version 0.2.0, which lacks RelayChecks and knows only producer groups. It
// keeps one stream open for each producer group, and chooses the producer for each check itself.
func (r *Relay) serveByGroup(ctx context.Context, n *nodes.Node) error {
	all, ctx := errgroup.WithContext(ctx)
	open := map[string]context.CancelFunc{}
	for ctx.Err() == nil {
		wanted := r.groups()
		for group, stop := range open {
			if !wanted[group] {
				stop()
				delete(open, group)
			}
		}
		for group := range wanted {
			if open[group] == nil && len(open) < maxGroupStreams {
				open[group] = r.startGroup(ctx, all, n, group)
			}
		}
		select {
		case <-r.wake:
		case <-ctx.Done():
		}
	}
	if err := all.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}

func (r *Relay) groups() map[string]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := map[string]bool{idleGroup: true}
	for _, groups := range r.live {
		for _, group := range groups {
			all[group] = true
		}
	}
	return all
}

func (r *Relay) startGroup(ctx context.Context, all *errgroup.Group, n *nodes.Node, group string) context.CancelFunc {
	ctx, stop := context.WithCancel(ctx)
	all.Go(func() error {
		stream, err := n.Delivery.CheckTransactions(ctx, &storagev1.CheckTransactionsRequest{ProducerGroup: group})
		for err == nil {
			var check *Check
			if check, err = stream.Recv(); check.GetTransactionId() != "" {
				r.ask(r.choose(group, check), check)
			}
		}
		if ctx.Err() != nil {
			return nil //nolint:nilerr // The stream was cancelled on purpose.
		}
		return ended(err)
	})
	return stop
}

// choose returns the id of the producer that gets a check. That is the producer that sent the half message, if it is
// still connected. Otherwise the producers of the group take turns. The id is empty if the group has no producer.
func (r *Relay) choose(group string, check *Check) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	sender := check.GetMessage().GetMessage().GetProperties()[rocketmq.PropertySender]
	if _, ok := r.live[sender]; ok {
		return sender
	}
	var ids []string
	for id, groups := range r.live {
		if slices.Contains(groups, group) {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return ""
	}
	slices.Sort(ids)
	// Each round starts one producer later than the previous round. Otherwise a relay that gets only every second check
	// would always ask the same half of its producers.
	turn := max(0, int(check.GetCheck())-1)
	return ids[(turn+turn/len(ids))%len(ids)]
}
