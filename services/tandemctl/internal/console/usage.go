package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/services/tandemctl/internal/operation"
)

// UsageLister lists accounts and clients, as an admin.Cluster does.
type UsageLister interface {
	AccountUsage(ctx context.Context, account string) (_ []*clusterv1.AccountUsage, missing []error, _ error)
	Clients(ctx context.Context, account string, previousOnly bool) (_ []*clusterv1.Client, missing []error, _ error)
}

// usageBody is one of the three lists of the tab Usage.
type usageBody struct {
	listing

	List    string // It is "topics", "accounts" or "clients".
	Notices []notice

	Topics []topicUsageRow
	Stored int64 // It has the stored bytes of all topics that match the filter.

	Accounts []*clusterv1.AccountUsage

	Clients      []clientRow
	Account      string
	PreviousOnly bool
}

type topicUsageRow struct {
	*adminv1.TopicUsage

	Stored, Share string
}

type clientRow struct {
	*clusterv1.Client

	Library, SecretText string
}

// sizePerSecond writes a rate of bytes.
func sizePerSecond(rate float64) string { return human.Size(int64(rate)) }

// usageRows filters and sorts a list as a request asks, and returns all rows that match. usual is the order of a
// request that names none.
func usageRows[E any](
	r *http.Request, all []E, text func(E) string, usual string, find func(string) (admin.UsageOrder[E], error),
) (_ []E, sort string) {
	filter := strings.ToLower(strings.TrimSpace(r.FormValue("q")))
	all = slices.DeleteFunc(all, func(e E) bool { return !strings.Contains(strings.ToLower(text(e)), filter) })
	sort = cmp.Or(r.FormValue("sort"), usual)
	order, _ := find(sort) // An unknown figure gives the order by name.
	order.Sort(all)
	return all, sort
}

func (b usageBody) page(title string) page {
	return page{Template: "usage", Title: title, Every: listRefresh, Body: b}
}

func topicUsagePage(r *http.Request, v *view) (page, error) {
	c, err := v.reached()
	if err != nil {
		return page{Every: listRefresh}, err
	}
	all, err := c.TopicUsage(r.Context(), "")
	if failed(err) {
		return page{Every: listRefresh}, err
	}
	all, sort := usageRows(r, all, (*adminv1.TopicUsage).GetTopic, "stored_bytes", admin.TopicOrder)
	body := usageBody{List: "topics", Notices: notices(err)}
	for _, t := range all {
		body.Stored += t.GetStoredBytes()
	}
	if slices.ContainsFunc(all, (*adminv1.TopicUsage).GetIncomplete) {
		body.Notices = append(body.Notices, notice{Reason: operation.StillCounting, Tone: toneWarn})
	}
	all, body.listing = pageOf(r.URL, all)
	body.Sort = sort
	for _, t := range all {
		body.Topics = append(body.Topics, topicUsageRow{t, operation.StoredText(t), operation.ShareText(t, body.Stored)})
	}
	return body.page("Usage by topic"), nil
}

func (s *server) accountUsagePage(r *http.Request, v *view) (page, error) {
	all, missing, err := listUsage(s, r, v, func(l UsageLister) ([]*clusterv1.AccountUsage, []error, error) {
		return l.AccountUsage(r.Context(), "")
	})
	if err != nil {
		return page{Every: listRefresh}, err
	}
	all, sort := usageRows(r, all, (*clusterv1.AccountUsage).GetAccount, "sent_bytes", admin.AccountOrder)
	body := usageBody{List: "accounts", Notices: missingProxyNotices(missing)}
	body.Accounts, body.listing = pageOf(r.URL, all)
	body.Sort = sort
	return body.page("Usage by account"), nil
}

func (s *server) clientUsagePage(r *http.Request, v *view) (page, error) {
	body := usageBody{List: "clients", Account: r.FormValue("account"), PreviousOnly: r.FormValue("previous") != ""}
	all, missing, err := listUsage(s, r, v, func(l UsageLister) ([]*clusterv1.Client, []error, error) {
		return l.Clients(r.Context(), body.Account, body.PreviousOnly)
	})
	if err != nil {
		return page{Every: listRefresh}, err
	}
	names := func(c *clusterv1.Client) string { return c.GetAccount() + " " + c.GetClientId() + " " + c.GetAddress() }
	all, sort := usageRows(r, all, names, "sent_bytes", admin.ClientOrder)
	all, body.listing = pageOf(r.URL, all)
	body.Sort, body.Notices = sort, missingProxyNotices(missing)
	for _, c := range all {
		body.Clients = append(body.Clients, clientRow{c, operation.LibraryText(c), operation.SecretText(c)})
	}
	return body.page("Connected clients"), nil
}

// listUsage asks the nodes. If they refuse a visitor who has no login, it asks the proxies among the console's
// addresses, because a proxy with `adminAPI: on` needs no credentials.
func listUsage[E any](
	s *server, r *http.Request, v *view, list func(UsageLister) ([]E, []error, error),
) (_ []E, missing []error, _ error) {
	c, err := s.clusterForClients(r, v)
	if err != nil {
		return nil, nil, err
	}
	all, missing, err := list(c)
	if refusal(err) != nil && v.login.Account == "" && s.UsageAt != nil {
		for _, proxy := range c.Layout().Proxies {
			if all, missing, err := list(s.UsageAt(proxy)); err == nil {
				return all, missing, nil
			}
		}
	}
	return all, missing, explainKeyNeeded(err, v)
}

// clusterForClients returns the cluster with which a visitor lists accounts and clients. Where there are no accounts,
// that needs the cluster key. The operator's key serves only a browser on the console's own machine, and not one behind a
// reverse proxy.
func (s *server) clusterForClients(r *http.Request, v *view) (*admin.Cluster, error) {
	if network.HostOf(r.RemoteAddr).IsLoopback() && ownHost(r, nil) {
		return s.privileged(r.Context(), v)
	}
	return v.reached()
}

// explainKeyNeeded gives a visitor who cannot log in a remedy that a browser can follow.
func explainKeyNeeded(err error, v *view) error {
	if e := errdefs.As(refusal(err)); e != nil && v.login.Account == "" {
		return e.WithRemedy("run `tandemctl usage clients` or `tandemctl console` on your own machine, with `--key-file`")
	}
	return err
}

func missingProxyNotices(missing []error) []notice {
	all := notices(errors.Join(missing...))
	for i := range all {
		all[i].Where, all[i].Tone = "The list is incomplete:", toneWarn
	}
	return all
}
