package adminapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
)

// listItem is an entry of a response that has several lists. Its pages run through one list after the other.
type listItem struct {
	proto.Message

	key string
	put func() // adds the entry to the response
}

// itemsOf returns the entries of a list as items. The names of the lists sort in their order. Entries with the same
// key are numbered.
func itemsOf[E proto.Message](list string, entries []E, key func(E) string, put func(E)) (items []listItem) {
	seen := map[string]int{}
	for _, e := range entries {
		k := key(e)
		items = append(items, listItem{e, fmt.Sprintf("%s\x00%s\x00%05d", list, k, seen[k]), func() { put(e) }})
		seen[k]++
	}
	return items
}

// putPage adds the items of a page to their response, and returns the next page's token.
func putPage(p page, items []listItem) string {
	slices.SortFunc(items, func(a, b listItem) int { return cmp.Compare(a.key, b.key) })
	items, next := take(p, items, func(item listItem) string { return item.key })
	for _, item := range items {
		item.put()
	}
	return next
}

func appendTo[E any](list *[]E) func(E) { return func(e E) { *list = append(*list, e) } }

func memberItems(members []admin.GroupMember, to *[]*adminv1.GroupMember) []listItem {
	return itemsOf("members", converted(members, groupMemberOf), (*adminv1.GroupMember).GetClientId, appendTo(to))
}

func queueKey(topic, broker string, id int32) string {
	return fmt.Sprintf("%s %s %010d", topic, broker, id)
}

// DescribeConsumerGroup implements OffsetService.
func (s offsetService) DescribeConsumerGroup(
	ctx context.Context, req *adminv1.DescribeConsumerGroupRequest,
) (*adminv1.DescribeConsumerGroupResponse, error) {
	type response = adminv1.DescribeConsumerGroupResponse
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		p, err := pageOf(req)
		if err != nil {
			return nil, err
		}
		d, err := c.DescribeGroup(ctx, req.GetGroup())
		if d == nil {
			return nil, err
		}
		out := &response{}
		if out.Missing, err = missingOf(err); err != nil {
			return nil, err
		}
		items := append(memberItems(d.Members, &out.Members), itemsOf("queues", converted(d.Queues, groupQueueOf),
			func(q *adminv1.GroupQueue) string { return queueKey(q.GetTopic(), q.GetBroker(), q.GetQueueId()) },
			appendTo(&out.Queues))...)
		if p.after == "" { // The head takes bytes of the page, but does not count as an entry.
			head := &response{Summary: groupSummaryOf(d), Findings: converted(d.Findings, groupFindingOf)}
			items = append(items, listItem{head, "head", func() { proto.Merge(out, head) }})
			p.size++
		}
		out.NextPageToken = putPage(p, items)
		return out, nil
	})
}

// ListConsumerNotices implements OffsetService.
func (s offsetService) ListConsumerNotices(
	ctx context.Context, req *adminv1.ListConsumerNoticesRequest,
) (*adminv1.ListConsumerNoticesResponse, error) {
	type response = adminv1.ListConsumerNoticesResponse
	type notice = adminv1.ListConsumerNoticesResponse_Notice
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		p, err := pageOf(req)
		if err != nil {
			return nil, err
		}
		found, err := c.ConsumerNotices(ctx)
		out := &response{}
		if out.Missing, err = missingOf(err); err != nil {
			return nil, err
		}
		slices.SortStableFunc(found, func(a, b admin.ConsumerNotice) int { return cmp.Compare(a.Group, b.Group) })
		all := converted(found, func(n admin.ConsumerNotice) *notice {
			finding := admin.Finding{Code: n.Code, Text: n.Text, Remedy: n.Remedy, Notice: true}
			return &notice{Group: n.Group, Label: n.Mark, Finding: groupFindingOf(finding)}
		})
		out.NextPageToken = putPage(p, itemsOf("notices", all, (*notice).GetGroup, appendTo(&out.Notices)))
		return out, nil
	})
}

// ListMembers implements OffsetService.
func (s offsetService) ListMembers(
	ctx context.Context, req *adminv1.ListMembersRequest,
) (*adminv1.ListMembersResponse, error) {
	type response = adminv1.ListMembersResponse
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		p, err := pageOf(req)
		if err != nil {
			return nil, err
		}
		m, err := c.Members(ctx, req.GetGroup())
		out := &response{}
		if err == nil && m.Count == 0 {
			out.Warnings = unknownGroup(ctx, c, req.GetGroup(), "")
		}
		if out.Missing, err = missingOf(err); err != nil {
			return nil, err
		}
		items := memberItems(m.Members, &out.Members)
		if req.GetIncludeReports() {
			for _, r := range m.Reports {
				out.Reports = append(out.Reports, &adminv1.ListMembersResponse_Report{Broker: r.Broker, State: r.Value})
				items = append(items, takeReportItems("reports "+r.Broker, r.Value)...)
			}
		}
		out.MemberCount, out.NextPageToken = int32(m.Count), putPage(p, items)
		return out, nil
	})
}

// takeReportItems empties the lists of a coordinator's report, and returns the items that fill them again.
func takeReportItems(name string, d *configsyncv1.DescribeGroupResponse) []listItem {
	// The coordinator lists the queues of a retry topic after the queues of its topic, so that order is kept.
	position := 0
	items := slices.Concat(
		itemsOf(name+" members", d.GetMembers(), (*configsyncv1.GroupMember).GetClientId, appendTo(&d.Members)),
		itemsOf(name+" pullers", d.GetPullers(), (*configsyncv1.Puller).GetClientId, appendTo(&d.Pullers)),
		itemsOf(name+" tallies", d.GetTallies(), (*configsyncv1.GroupTally).GetTopic, appendTo(&d.Tallies)),
		itemsOf(name+" queues", d.GetQueues(), func(*configsyncv1.GroupQueue) string {
			position++
			return fmt.Sprintf("%010d", position)
		}, appendTo(&d.Queues)),
		itemsOf(name+" locks", d.GetLockedQueues(), func(l *configsyncv1.LockedQueue) string {
			return queueKey(l.GetQueue().GetTopic(), "", l.GetQueue().GetQueueId())
		}, appendTo(&d.LockedQueues)),
	)
	d.Members, d.Pullers, d.Tallies, d.Queues, d.LockedQueues = nil, nil, nil, nil, nil
	return items
}
