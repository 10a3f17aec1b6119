package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
)

// ErrTooOldForUsage is the failure of a process that cannot report usage.
var ErrTooOldForUsage = errdefs.New(errdefs.Unimplemented, "TOO_OLD_FOR_USAGE", "its version is too old to report usage").
	WithRemedy("finish the upgrade of all nodes and proxies")

// TopicUsage returns the stored bytes of the topics with a prefix, in the broker groups that answer, in no order.
func (c *Cluster) TopicUsage(ctx context.Context, prefix string) ([]*adminv1.TopicUsage, error) {
	c.caller.Checks()
	parts, err := Each(ctx, c, func(ctx context.Context, b *Broker) ([]*storagev1.TopicSize, error) {
		storage, err := b.Storage()
		if err != nil {
			return nil, err
		}
		sizes, err := storage.Reader().TopicSizes(ctx, prefix)
		if errdefs.ClassOf(err) == errdefs.Unimplemented {
			err = ErrTooOldForUsage.WithMsg("the storage is too old to report usage")
		}
		return sizes, err
	})
	byName := map[string]*adminv1.TopicUsage{}
	for _, part := range parts {
		for _, size := range part.Value {
			if name := size.GetTopic(); c.caller.May(authz.See, rights.Topic(name)) {
				sum := cmp.Or(byName[name], &adminv1.TopicUsage{Topic: name})
				sum.StoredBytes += size.GetBytes()
				sum.Messages += size.GetMessages()
				sum.Incomplete = sum.GetIncomplete() || size.GetIncomplete()
				byName[name] = sum
			}
		}
	}
	return slices.Collect(maps.Values(byName)), err
}

// AccountUsage returns the traffic of an account, or of all that the caller may see for "", in no order. It is summed
// over the proxies that answer. missing has an error for each of the others.
func (c *Cluster) AccountUsage(
	ctx context.Context, account string,
) (_ []*clusterv1.AccountUsage, missing []error, _ error) {
	reports, missing, err := c.askProxies(ctx, &clusterv1.UsageQuery{Account: account})
	byName := map[string]*clusterv1.AccountUsage{}
	for _, report := range reports {
		for _, a := range report.GetAccounts() {
			byName[a.GetAccount()] = sumOfUsage(byName[a.GetAccount()], a)
		}
	}
	return slices.Collect(maps.Values(byName)), missing, err
}

// sumOfUsage adds two reports about one account. The first may be nil.
func sumOfUsage(a, b *clusterv1.AccountUsage) *clusterv1.AccountUsage {
	ra, rb, ta, tb := a.GetRates(), b.GetRates(), a.GetTotals(), b.GetTotals()
	return &clusterv1.AccountUsage{
		Account:                   b.GetAccount(),
		Clients:                   a.GetClients() + b.GetClients(),
		ClientsWithPreviousSecret: a.GetClientsWithPreviousSecret() + b.GetClientsWithPreviousSecret(),
		Rates: &clusterv1.Rates{
			SentMessages:     ra.GetSentMessages() + rb.GetSentMessages(),
			SentBytes:        ra.GetSentBytes() + rb.GetSentBytes(),
			ReceivedMessages: ra.GetReceivedMessages() + rb.GetReceivedMessages(),
			ReceivedBytes:    ra.GetReceivedBytes() + rb.GetReceivedBytes(),
			Refusals:         ra.GetRefusals() + rb.GetRefusals(),
		},
		Totals: &clusterv1.Totals{
			SentMessages:     ta.GetSentMessages() + tb.GetSentMessages(),
			SentBytes:        ta.GetSentBytes() + tb.GetSentBytes(),
			ReceivedMessages: ta.GetReceivedMessages() + tb.GetReceivedMessages(),
			ReceivedBytes:    ta.GetReceivedBytes() + tb.GetReceivedBytes(),
			OverQuota:        ta.GetOverQuota() + tb.GetOverQuota(),
			Denied:           ta.GetDenied() + tb.GetDenied(),
			FailedSends:      ta.GetFailedSends() + tb.GetFailedSends(),
		},
	}
}

// Clients is like AccountUsage, but lists the connected clients.
func (c *Cluster) Clients(
	ctx context.Context, account string, previousSecretOnly bool,
) (all []*clusterv1.Client, missing []error, _ error) {
	query := &clusterv1.UsageQuery{Clients: true, Account: account, PreviousSecretOnly: previousSecretOnly}
	reports, missing, err := c.askProxies(ctx, query)
	for _, report := range reports {
		all = append(all, report.GetClients()...)
	}
	return all, missing, err
}
