package adminapi

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

type lagRows = []admin.In[*config.Lag]

// lagPlace says which queues a row adds up. The fields that its view ignores are zero.
type lagPlace struct {
	topic, group, broker string
	queue                int32
}

// key sorts like the rows of admin.Cluster.ScanLag. The lowest queue id is -1.
func (p lagPlace) key() string {
	return fmt.Sprintf("%s@%s %s %010d", p.topic, p.group, p.broker, int64(p.queue)+1)
}

func lagKey(l *adminv1.Lag) string {
	return lagPlace{l.GetTopic(), l.GetGroup(), l.GetBroker(), l.GetQueueId()}.key()
}

func placeIn(view adminv1.LagView, row admin.In[*config.Lag]) lagPlace {
	p := lagPlace{topic: row.Value.GetTopic(), group: row.Value.GetGroup()}
	if view != adminv1.LagView_LAG_VIEW_TOPIC {
		p.broker = row.Broker
	}
	if view == adminv1.LagView_LAG_VIEW_QUEUE {
		p.queue = row.Value.GetQueueId()
	}
	return p
}

// scanPage makes an entry of the rows of each place, until it has more entries than the page takes.
func scanPage[E any](
	ctx context.Context, c *admin.Cluster, f admin.LagFilter, p page, view adminv1.LagView,
	entry func(lagPlace, lagRows) E,
) (entries []E, err error) {
	reader, _, _ := strings.Cut(validText(p.after), " ")
	f.StartTopic, f.StartGroup, _ = strings.Cut(reader, "@")
	f.BatchPairs = p.size + defaultPageSize // The scan may also pass the last entries of the page before.
	if view == adminv1.LagView_LAG_VIEW_QUEUE {
		f.FirstRows = f.BatchPairs // Each row is an entry.
	}
	err = c.ScanLag(ctx, f, func(rows lagRows) bool {
		for len(rows) > 0 && len(entries) <= p.size {
			place, n := placeIn(view, rows[0]), 1
			for n < len(rows) && placeIn(view, rows[n]) == place {
				n++
			}
			if place.key() > p.after {
				entries = append(entries, entry(place, rows[:n]))
			}
			rows = rows[n:]
		}
		return len(entries) <= p.size
	})
	return entries, err
}

// ListLag implements OffsetService.
func (s offsetService) ListLag(ctx context.Context, req *adminv1.ListLagRequest) (*adminv1.ListLagResponse, error) {
	type response = adminv1.ListLagResponse
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		p, err := pageOf(req)
		if err != nil {
			return nil, err
		}
		out := &response{}
		f := admin.LagFilter{Group: req.GetGroup(), Topic: req.GetTopic(), TopicPrefix: req.GetTopicPrefix()}
		switch view := cmp.Or(req.GetView(), adminv1.LagView_LAG_VIEW_GROUP); {
		case adminv1.LagView_name[int32(view)] == "":
			return nil, errdefs.Invalid("view", "%d is no LagView", view)
		case view == adminv1.LagView_LAG_VIEW_GROUP:
			out.Lags, err = groupTotals(ctx, c, f, p)
		default:
			out.Lags, err = scanPage(ctx, c, f, p, view, func(place lagPlace, rows lagRows) *adminv1.Lag {
				return lagOfPlace(view, place, rows)
			})
		}
		if err == nil && len(out.GetLags()) == 0 {
			out.Warnings = emptyLagWarnings(ctx, c, f)
		}
		if out.Missing, err = missingOf(err); err != nil {
			return nil, err
		}
		out.Lags, out.NextPageToken = take(p, out.GetLags(), lagKey)
		return out, nil
	})
}

// groupTotals returns more entries than the page takes, or all that are left. The nodes list their rows by topic, so it
// asks for ranges of consumer groups, which the table of their settings suggests.
func groupTotals(ctx context.Context, c *admin.Cluster, f admin.LagFilter, p page) (totals []*adminv1.Lag, err error) {
	sums := map[string]admin.LagSum{}
	f.LastGroup, _, _ = strings.Cut(strings.TrimPrefix(validText(p.after), "@"), " ")
	for size, more := p.size+1, true; more && len(sums) <= p.size; size *= 2 {
		f.AfterGroup, f.LastGroup = f.LastGroup, ""
		if f.Group == "" && err == nil {
			f.LastGroup = endOfGroupRange(ctx, c, f.AfterGroup, size)
		}
		more = f.LastGroup != ""
		err = cmp.Or(c.ScanLag(ctx, f, func(rows lagRows) bool {
			for _, row := range rows {
				sums[row.Value.GetGroup()] = sums[row.Value.GetGroup()].Plus(row.Value)
			}
			return true
		}), err)
	}
	for _, group := range slices.Sorted(maps.Keys(sums)) {
		totals = append(totals, lagOf(lagPlace{group: group}, sums[group]))
	}
	return totals, err
}

// endOfGroupRange returns the last of the next consumer groups after a name, or "" if the range should have no end.
func endOfGroupRange(ctx context.Context, c *admin.Cluster, after string, size int) string {
	ctx, cancel := context.WithTimeout(ctx, time.Second) // A silent broker group must leave the scan its time.
	defer cancel()
	rows, more, _ := c.GroupTable().Page(ctx, "", after, size) // The scan reports a failure.
	if !more || len(rows) == 0 {
		return ""
	}
	return rows[len(rows)-1].Value.GetName()
}

func lagOfPlace(view adminv1.LagView, place lagPlace, rows lagRows) *adminv1.Lag {
	var sum admin.LagSum
	for _, row := range rows {
		sum = sum.Plus(row.Value)
	}
	l := lagOf(place, sum)
	if view == adminv1.LagView_LAG_VIEW_QUEUE {
		l.QueueId = new(place.queue)
	}
	if sum.Lite {
		l.Lite = liteLagOf(admin.SumLiteLag(rows, time.Now())[place.group])
	}
	return l
}

func lagOf(place lagPlace, sum admin.LagSum) *adminv1.Lag {
	return &adminv1.Lag{
		Group: place.group, Topic: place.topic, Broker: place.broker, Lag: sum.Lag, Queues: int64(sum.Queues),
		LargestQueueLag: sum.Most, Hidden: sum.Hidden, WaitingRetries: sum.WaitingRetries, Removed: sum.Removed,
		UnknownQueues: int64(sum.Unknown), RetriesUnknown: sum.RetriesUnknown,
	}
}

// LagSumFrom converts a row of ListLag back.
func LagSumFrom(l *adminv1.Lag) admin.LagSum {
	return admin.LagSum{
		Group: l.GetGroup(), Topic: l.GetTopic(), Lag: l.GetLag(), Queues: int(l.GetQueues()),
		Most: l.GetLargestQueueLag(), Hidden: l.GetHidden(), WaitingRetries: l.GetWaitingRetries(),
		Removed: l.GetRemoved(), Unknown: int(l.GetUnknownQueues()), RetriesUnknown: l.GetRetriesUnknown(),
		Lite: l.GetLite() != nil,
	}
}
