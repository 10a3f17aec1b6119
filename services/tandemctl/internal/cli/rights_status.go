package cli

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/services/internal/adminapi"
)

func alsoFlag(cmd *cobra.Command, to *[]string) {
	cmd.Flags().StringSliceVar(to, "also", nil,
		"also ask the servers at these `addresses`, such as ledgers that read rights.file")
}

func (a *app) rightsStatusCommand() *cobra.Command {
	var also []string
	cmd := &cobra.Command{
		Use:     "status",
		Short:   "Show the ACL mode, accounts version and cluster keys of each server; exit code 1 means a problem",
		Example: "  tandemctl rights status",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withEveryGroup(cmd.Context(), func(c *admin.Cluster) error {
				s, err := c.RightsStatus(cmd.Context(), trimmed(also), false)
				if err != nil {
					return wrapUsage(err)
				}
				list := a.listing(a.out, "GROUP", "SERVICE", "ADDRESS", "MODE", "VERSION", "KEYS", "DENIALS", "NOTE")
				for _, p := range s.Processes {
					list.add(p, processRow(p)...)
				}
				return cmp.Or(list.end("", nil), a.tellProblems(s))
			})
		},
	}
	alsoFlag(cmd, &also)
	return cmd
}

func processRow(p *config.ProcessRights) []string {
	st, version, note := p.GetStatus(), "-", ""
	if st.GetDocumentId() != "" {
		version = fmt.Sprintf("%s %d.%d", st.GetDocumentId(), st.GetEpoch(), st.GetCounter())
	} else if st.GetLoaded() {
		version = "no accounts"
	}
	if p.GetLeads() {
		note = "takes changes"
	} else if p.GetHome() {
		note = "home"
	}
	return []string{
		orDash(p.GetGroup()), orDash(p.GetService()), p.GetAddress(), cmp.Or(st.GetMode(), "?"), version,
		orDash(strings.Join(st.GetKeyIds(), ",")), itoa(st.GetDenials()), note,
	}
}

func (a *app) tellProblems(s *admin.RightsStatus) error {
	for _, p := range s.Problems {
		say(a.errOut, wrap("tandemctl: ", strings.TrimPrefix(p.Address+": "+p.Reason, ": "), lineWidth(a.errOut)))
		if p.Remedy != "" {
			a.advise(p.Remedy)
		}
	}
	if !s.Healthy() {
		return errReported
	}
	return nil
}

func (a *app) denialsCommand() *cobra.Command {
	var also []string
	var since time.Duration
	cmd := &cobra.Command{
		Use:   "denials",
		Short: "List the calls that ACLs have denied, or would deny in audit mode, and how to allow them",
		Long: "List the calls that the servers have denied since they started, the latest first. Calls that a later\n" +
			"grant has allowed are left out. The exit code is 1 if the list may be incomplete.",
		Example: "  tandemctl rights denials\n  tandemctl rights denials --since 10m",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, req := cmd.Context(), &adminv1.ListDenialsRequest{Broker: a.broker, MaxAge: durationpb.New(since)}
			list := func(api *adminAPI) error {
				resp, err := adminv1.NewAccountServiceClient(api).ListDenials(ctx, req)
				if err != nil {
					return wrapUsage(err)
				}
				return cmp.Or(a.printDenials(resp), a.tellProblems(problemsOfDenials(resp)))
			}
			if len(also) == 0 {
				return a.withAPI(ctx, list)
			}
			return a.withEveryGroup(ctx, func(c *admin.Cluster) error { return withOwnAPI(c, list, trimmed(also)...) })
		},
	}
	alsoFlag(cmd, &also)
	cmd.Flags().DurationVar(&since, "since", 0,
		"list only the denials that last occurred within this `time`; 0 lists all")
	return cmd
}

// problemsOfDenials returns why a list of denials may be incomplete.
func problemsOfDenials(resp *adminv1.ListDenialsResponse) *admin.RightsStatus {
	s := &admin.RightsStatus{}
	for _, f := range resp.GetFindings() {
		s.Problems = append(s.Problems, admin.Problem{
			Address: f.GetSubject().GetAddress(), Reason: f.GetObservation(), Remedy: f.GetRemedy(), Notice: f.GetNotice(),
		})
	}
	if n := int(resp.GetOmittedDenials()); n > 0 {
		s.Problems = append(s.Problems, admin.Problem{
			Reason: "the list leaves out " + human.Plural(n, "older denial"),
			Remedy: "grant what is intended, and run this command again",
		})
	}
	return s
}

func (a *app) printDenials(resp *adminv1.ListDenialsResponse) error {
	list := a.listing(a.out, "LAST", "COUNT", "ACCOUNT", "FROM", "REASON", "ACTION", "RESOURCE")
	for _, d := range resp.GetDenials() {
		from := "-"
		if host := adminapi.DeniedHost(d); host.IsValid() {
			from = host.String()
		}
		list.add(d, human.Ago(time.Now(), d.GetLastTime().AsTime()), itoa(d.GetCount()), cell(d.GetAccount()),
			from, d.GetReason(), orDash(d.GetAction()), cell(cmp.Or(d.GetResource(), d.GetMethod())))
	}
	err := list.end("No denials.", nil)
	if len(resp.GetCommands()) > 0 && !a.json() {
		say(a.out, "\nWhere that is intended, these commands grant them:")
		for _, command := range resp.GetCommands() {
			say(a.out, "  "+cell(command))
		}
	}
	return err
}
