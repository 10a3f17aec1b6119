package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/services/internal/adminapi"
	"github.com/tandemlog/tandem/services/tandemctl/internal/operation"
)

// These commands read their lists by name and sort them here, because figures can change between two pages.

func (a *app) usageCommand() *cobra.Command {
	return a.parent(&cobra.Command{
		Use:   "usage",
		Short: "Show which topics fill the disks, and the rates of accounts and connected clients",
		Example: "  tandemctl usage topics\n" +
			"  tandemctl usage accounts\n" +
			"  tandemctl usage clients --previous-secret",
	}, a.topicUsageCommand(), a.accountUsageCommand(), a.clientUsageCommand())
}

// withUsageAPI is withAPI, but says so if the proxy is of a version that lacks the service.
func (a *app) withUsageAPI(ctx context.Context, f func(*adminAPI) error) error {
	err := a.withAPI(ctx, f)
	if e := errdefs.As(err); e != nil && e.Class == errdefs.Unimplemented && strings.Contains(e.Msg, "UsageService") {
		return admin.ErrTooOldForUsage.WithMsg("the proxy is too old to report usage")
	}
	return err
}

const rateOrders = "sent_messages, sent_bytes, received_messages, received_bytes or refusals"

func sortFlag(cmd *cobra.Command, to *string, usual, figures string) {
	cmd.Flags().StringVar(to, "sort", usual, "sort by name, or by this `figure` with the largest first: "+figures)
}

// orderOfFlag returns the order that --sort names.
func orderOfFlag[E any](value string, find func(string) (admin.UsageOrder[E], error)) (admin.UsageOrder[E], error) {
	if value == "name" {
		value = ""
	}
	order, err := find(strings.ReplaceAll(value, "-", "_"))
	if e := errdefs.As(err); e != nil {
		return order, usagef("--sort %s, name", e.Msg)
	}
	return order, err
}

func (a *app) topicUsageCommand() *cobra.Command {
	var prefix, sortBy string
	cmd := &cobra.Command{
		Use: "topics", Short: "List the topics by their stored bytes", Args: noArgs,
		Long: "List the bytes that each topic has in the commit logs, summed over the broker groups. The figure\n" +
			"counts one copy, and is an estimate that is off by less than a tenth.",
		Example: "  tandemctl usage topics | head\n  tandemctl usage topics --prefix shop-",
		RunE: func(cmd *cobra.Command, _ []string) error {
			order, err := orderOfFlag(sortBy, admin.TopicOrder)
			if err != nil {
				return err
			}
			return a.withUsageAPI(cmd.Context(), func(api *adminAPI) error {
				all, err := mergedPages(cmd.Context(), api, adminv1.NewUsageServiceClient(api).ListTopicUsage,
					&adminv1.ListTopicUsageRequest{Broker: a.broker, Prefix: prefix})
				order.Sort(all.GetTopics())
				return a.printTopicUsage(all, err)
			})
		},
	}
	cmd.Flags().StringVar(&prefix, "prefix", "", "list only the topics whose names begin with this `text`")
	sortFlag(cmd, &sortBy, "stored_bytes", "stored_bytes or messages")
	return cmd
}

func (a *app) printTopicUsage(all *adminv1.ListTopicUsageResponse, failed error) error {
	list, total := a.listing(a.out, "TOPIC", "STORED (ESTIMATE)", "SHARE", "MESSAGES"), all.GetTotalStoredBytes()
	for _, t := range all.GetTopics() {
		list.add(t, t.GetTopic(), operation.StoredText(t), operation.ShareText(t, total), itoa(t.GetMessages()))
	}
	err := list.end("No topic has messages.", failed)
	if len(all.GetTopics()) > 1 && !a.json() {
		sayf(a.out, "%s have about %s.\n", human.Plural(len(all.GetTopics()), "topic"), human.Size(total))
	}
	if slices.ContainsFunc(all.GetTopics(), (*adminv1.TopicUsage).GetIncomplete) {
		a.advise(operation.StillCounting)
	}
	return err
}

func (a *app) accountUsageCommand() *cobra.Command {
	var sortBy string
	cmd := &cobra.Command{
		Use: "accounts [NAME]", Short: "List the rates and the refusals of the accounts", Args: atMostOneName,
		Long: "List what the clients of each account do, summed over all proxies. The rates are measured every 5\n" +
			"seconds. The last four columns count from the start of each proxy: the bytes sent, the sends over\n" +
			"the quota, the denied requests, and the sends that have failed for other causes.",
		Example: "  tandemctl usage accounts\n  tandemctl usage accounts --sort refusals",
		RunE: func(cmd *cobra.Command, args []string) error {
			order, err := orderOfFlag(sortBy, admin.AccountOrder)
			if err != nil {
				return err
			}
			return a.withUsageAPI(cmd.Context(), func(api *adminAPI) error {
				all, err := allPages(cmd.Context(), adminv1.NewUsageServiceClient(api).ListAccountUsage,
					&adminv1.ListAccountUsageRequest{Account: strings.Join(args, "")})
				if err != nil {
					return err
				}
				order.Sort(all.GetAccounts())
				return a.printAccountUsage(all)
			})
		},
	}
	sortFlag(cmd, &sortBy, "sent_bytes", rateOrders)
	return cmd
}

func (a *app) printAccountUsage(all *adminv1.ListAccountUsageResponse) error {
	list := a.listing(a.out, slices.Concat([]string{"ACCOUNT", "CLIENTS", "PREVIOUS SECRET"}, rateHeader,
		[]string{"TOTAL SENT", "OVER QUOTA", "DENIED", "FAILED"})...)
	for _, one := range all.GetAccounts() {
		t := one.GetTotals()
		list.add(one, slices.Concat(
			[]string{orDash(one.GetAccount()), itoa(one.GetClients()), itoa(one.GetClientsWithPreviousSecret())},
			rateCells(one.GetRates()),
			[]string{human.Size(t.GetSentBytes()), itoa(t.GetOverQuota()), itoa(t.GetDenied()), itoa(t.GetFailedSends())},
		)...)
	}
	return list.end("No such client has come to a proxy.", missingProxies(all.GetMissing()))
}

func (a *app) clientUsageCommand() *cobra.Command {
	var sortBy string
	var previous bool
	cmd := &cobra.Command{
		Use: "clients [ACCOUNT]", Short: "List the connected clients, with their rates and the secret that they use",
		Long: "List the gRPC and classic clients at all proxies. The rates are measured every 5 seconds. Programs\n" +
			"that call the nodes directly are not listed.",
		Example: "  tandemctl usage clients | head\n  tandemctl usage clients shop --previous-secret", Args: atMostOneName,
		RunE: func(cmd *cobra.Command, args []string) error {
			order, err := orderOfFlag(sortBy, admin.ClientOrder)
			if err != nil {
				return err
			}
			return a.withUsageAPI(cmd.Context(), func(api *adminAPI) error {
				all, err := allPages(cmd.Context(), adminv1.NewUsageServiceClient(api).ListClients,
					&adminv1.ListClientsRequest{Account: strings.Join(args, ""), PreviousSecretOnly: previous})
				if err != nil {
					return err
				}
				order.Sort(all.GetClients())
				return a.printClients(all)
			})
		},
	}
	cmd.Flags().BoolVar(&previous, "previous-secret", false,
		"list only the clients that use the secret from before their account's rotation")
	sortFlag(cmd, &sortBy, "sent_bytes", rateOrders)
	return cmd
}

func (a *app) printClients(all *adminv1.ListClientsResponse) error {
	list := a.listing(a.out, slices.Concat([]string{"ACCOUNT", "CLIENT", "ADDRESS", "LIBRARY", "SECRET"}, rateHeader,
		[]string{"PROXY", "CONNECTED"})...)
	for _, c := range all.GetClients() {
		list.add(c, slices.Concat(
			[]string{
				orDash(c.GetAccount()), orDash(c.GetClientId()), c.GetAddress(), operation.LibraryText(c),
				orDash(operation.SecretText(c)),
			},
			rateCells(c.GetRates()),
			[]string{c.GetProxy(), c.GetConnectTime().AsTime().Format(time.DateTime)},
		)...)
	}
	return list.end("No such client is connected.", missingProxies(all.GetMissing()))
}

var rateHeader = []string{"SENT/S", "SENT BYTES/S", "RECEIVED/S", "RECEIVED BYTES/S", "REFUSED/S"}

func rateCells(r *clusterv1.Rates) []string {
	number := func(rate float64) string { return strings.TrimSuffix(fmt.Sprintf("%.1f", rate), ".0") }
	return []string{
		number(r.GetSentMessages()), human.Size(int64(r.GetSentBytes())),
		number(r.GetReceivedMessages()), human.Size(int64(r.GetReceivedBytes())), number(r.GetRefusals()),
	}
}

// missingProxies returns the error for the proxies that any page lacks, or nil.
func missingProxies(missing []*adminv1.Failure) (err error) {
	reported := map[string]bool{}
	for _, f := range missing {
		if address := f.GetMetadata()["address"]; !reported[address] {
			reported[address], err = true, errors.Join(err, adminapi.ErrorOf(f))
		}
	}
	return err
}
