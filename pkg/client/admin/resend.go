package admin

import (
	"cmp"
	"context"
	"slices"
	"sync"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

const (
	resendBatch = 64
	maxRefusals = 16 // different reasons that are kept
)

// ResendOptions say how to resend.
type ResendOptions struct {
	// Again also sends dead letters that were resent before.
	Again bool
	// DryRun only says what would be sent.
	DryRun bool
	// Progress, unless nil, is called with the totals after each batch. These calls do not overlap, and their argument
	// is valid only until they return.
	Progress func(ResendResult)
}

// Resent is what a broker group has done.
type Resent struct {
	Sent       int64 `json:"sent"`
	SentBefore int64 `json:"sentBefore"`
	Refused    int64 `json:"refused"`
	// Topics are the retry topics that have got copies.
	Topics []string `json:"topics,omitempty"`
	// Refusals are the first reasons for Refused.
	Refusals []Refusal `json:"refusals,omitempty"`
}

// Refusal is why some dead letters cannot be resent.
type Refusal struct {
	Reason string `json:"reason"`
	Count  int64  `json:"count"`
}

// ResendResult is what Resend has done.
type ResendResult struct {
	// Brokers has those with chosen dead letters, also one that has failed after it had sent some.
	Brokers []In[Resent]
	// Missing are the ids that no broker group has a dead letter of, among those that answered.
	Missing []string
}

// Total adds up the counts of all broker groups.
func (r ResendResult) Total() (sum Resent) {
	for _, b := range r.Brokers {
		sum.Sent, sum.SentBefore = sum.Sent+b.Value.Sent, sum.SentBefore+b.Value.SentBefore
		sum.Refused += b.Value.Refused
	}
	return sum
}

// Resend gives the chosen dead letters to their consumer group again, and to no other. They keep id, body, tag, keys
// and properties, and get all their attempts anew. Each broker group remembers in its log what it has sent, so a call
// that has failed or was interrupted can be repeated, and sends no message twice.
func (c *Cluster) Resend(ctx context.Context, q DeadLetterQuery, o ResendOptions) (ResendResult, error) {
	if err := cmp.Or(q.check(), c.Layout().mixed); err != nil {
		return ResendResult{}, err
	}
	var mu sync.Mutex // guards the following
	var result ResendResult
	found := map[string]bool{}
	_, err := Each(ctx, c, func(ctx context.Context, b *Broker) (none struct{}, _ error) {
		var done Resent
		queues, err := c.chooseDeadLetters(ctx, b, q)
		for i := 0; err == nil && i < len(queues); i++ {
			err = queues[i].resend(ctx, o, &done, func() {
				mu.Lock()
				defer mu.Unlock()
				result.set(b.Name, done)
				if o.Progress != nil {
					o.Progress(result)
				}
			})
		}
		mu.Lock()
		defer mu.Unlock()
		for _, dq := range queues {
			for _, id := range dq.ids {
				found[id] = true
			}
		}
		result.set(b.Name, done)
		return none, err
	})
	result.Missing = slices.DeleteFunc(slices.Clone(q.IDs), func(id string) bool { return found[id] })
	return result, err
}

// set enters a copy of a broker group's totals.
func (r *ResendResult) set(broker string, done Resent) {
	done.Topics, done.Refusals = slices.Clone(done.Topics), slices.Clone(done.Refusals)
	at, found := slices.BinarySearchFunc(r.Brokers, broker, func(b In[Resent], name string) int {
		return cmp.Compare(b.Broker, name)
	})
	if found {
		r.Brokers[at].Value = done
	} else if done.Sent+done.SentBefore+done.Refused > 0 {
		r.Brokers = slices.Insert(r.Brokers, at, In[Resent]{broker, done})
	}
}

func offsetsIn(spans []span) (n int64) {
	for _, s := range spans {
		n += max(0, s.end-s.begin)
	}
	return n
}

func (dq *deadQueue) resend(ctx context.Context, o ResendOptions, done *Resent, progress func()) error {
	var ranges []*configsyncv1.OffsetRange
	if !o.Again {
		ranges = dq.GetResent()
	}
	left := without(dq.chosen, ranges)
	done.SentBefore += offsetsIn(dq.chosen) - offsetsIn(left)
	for len(left) > 0 {
		var batch []int64
		for n := 0; len(left) > 0 && n < resendBatch; n++ {
			switch refusal, err := dq.resendRefusal(ctx, left[0].begin); {
			case err != nil:
				return err
			case refusal != "":
				done.add(&configsyncv1.ResendResult{Reason: refusal})
			default:
				batch = append(batch, left[0].begin)
			}
			if left[0].begin++; left[0].begin == left[0].end {
				left = left[1:]
			}
		}
		if err := dq.resendOffsets(ctx, o, batch, done); err != nil {
			return err
		}
		progress()
	}
	return nil
}

// resendOffsets repeats its call for the rest where the coordinator takes only the first of some large messages.
func (dq *deadQueue) resendOffsets(ctx context.Context, o ResendOptions, offsets []int64, done *Resent) error {
	req := &configsyncv1.ResendDeadLettersRequest{
		Group: dq.GetGroup(), QueueId: dq.GetQueueId(), QueueOffsets: offsets, Again: o.Again, DryRun: o.DryRun,
	}
	for len(req.GetQueueOffsets()) > 0 {
		results, err := dq.co.Resend(ctx, req)
		if err != nil {
			return err
		}
		if len(results) == 0 || len(results) > len(req.GetQueueOffsets()) {
			return errdefs.Newf(errdefs.Internal, "BAD_ANSWER", "%d results for %d dead letters",
				len(results), len(req.GetQueueOffsets()))
		}
		for _, r := range results {
			concealOtherReader(dq.reader.caller, r)
			done.add(r)
		}
		req.QueueOffsets = req.GetQueueOffsets()[len(results):]
	}
	return nil
}

func (done *Resent) add(r *configsyncv1.ResendResult) {
	switch r.GetOutcome() {
	case configsyncv1.ResendOutcome_RESEND_OUTCOME_SENT:
		done.Sent, done.Topics = done.Sent+1, appendNew(done.Topics, r.GetTopic())
	case configsyncv1.ResendOutcome_RESEND_OUTCOME_SENT_BEFORE:
		done.SentBefore++
	default:
		done.Refused++
		if i := slices.IndexFunc(done.Refusals, func(x Refusal) bool { return x.Reason == r.GetReason() }); i >= 0 {
			done.Refusals[i].Count++
		} else if len(done.Refusals) < maxRefusals {
			done.Refusals = append(done.Refusals, Refusal{r.GetReason(), 1})
		}
	}
}
