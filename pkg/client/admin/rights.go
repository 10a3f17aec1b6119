package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	authzv1 "github.com/tandemlog/tandem/gen/tandem/authz/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// ErrSeveralHomes says that it is not clear which broker group keeps the accounts.
var ErrSeveralHomes = errdefs.New(errdefs.FailedPrecondition, "RIGHTS_SEVERAL_HOMES",
	"several broker groups keep accounts").
	WithRemedy("set rights.home of all config sync nodes to the config sync nodes of one broker group")

// RightsStatus is how the processes of a cluster check rights.
type RightsStatus struct {
	// Processes are sorted by group and address, proxies last. One that has not answered has no Status.
	Processes []*config.ProcessRights
	Problems  []Problem
}

// processList is the answer of one config sync node.
type processList struct {
	broker  *Broker
	address string
	resp    *configsyncv1.ListProcessesResponse
	err     error
}

// self is what the node says of itself; nil: it has not answered.
func (l *processList) self() *config.ProcessRights {
	if all := l.resp.GetProcesses(); len(all) > 0 {
		return all[0]
	}
	return nil
}

func listProcesses(ctx context.Context, brokers []*Broker, withDenials bool) []*processList {
	var lists []*processList
	for _, b := range brokers {
		for _, addr := range b.ConfigSyncs {
			lists = append(lists, &processList{broker: b, address: addr})
		}
	}
	return fillLists(ctx, lists, withDenials)
}

// forOneRound leaves most of the caller's time to the later rounds of questions, whatever a silent process does.
func forOneRound(ctx context.Context) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok {
		return context.WithTimeout(ctx, time.Until(deadline)/3)
	}
	return ctx, func() {}
}

func fillLists(ctx context.Context, lists []*processList, withDenials bool) []*processList {
	var all sync.WaitGroup
	for _, l := range lists {
		all.Go(func() {
			var tables *config.Client
			if tables, l.err = l.broker.Config(); l.err == nil {
				l.resp, l.err = tables.Rights().Processes(ctx, l.address, withDenials)
			}
		})
	}
	all.Wait()
	return lists
}

// unlistedFollowers returns an empty list for each config sync node that follows the accounts, and that the layout
// leaves out of its broker group, as it does with a standby. Only that node knows the processes that follow it.
func unlistedFollowers(brokers []*Broker, lists []*processList) (more []*processList) {
	known := map[string]bool{}
	for _, l := range lists {
		known[l.address], known[l.self().GetAddress()] = true, true
	}
	for _, l := range lists {
		for _, p := range l.resp.GetProcesses() {
			i := slices.IndexFunc(brokers, func(b *Broker) bool { return b.Name == p.GetGroup() })
			if i >= 0 && p.GetService() == "configsync" && !known[p.GetAddress()] {
				known[p.GetAddress()] = true
				more = append(more, &processList{broker: brokers[i], address: p.GetAddress()})
			}
		}
	}
	return more
}

// Rights returns the accounts, as the broker group that is their home serves them, or else one that answers. It is
// ErrSeveralHomes if a change could go to the wrong group.
func (c *Cluster) Rights(ctx context.Context) (*config.Rights, error) {
	b, err := c.Broker("")
	if errors.Is(err, ErrSeveralBrokers) {
		ctx, cancel := context.WithTimeout(ctx, c.o.Patience)
		defer cancel()
		b, err = chooseHome(c.Brokers()[0], listProcesses(ctx, c.Brokers(), false))
	}
	if err != nil {
		return nil, err
	}
	tables, err := b.Config()
	if err != nil {
		return nil, err
	}
	return tables.Rights(), nil
}

// chooseHome prefers the only home that has accounts: a group that lacks rights.home must not hold up a revocation.
func chooseHome(otherwise *Broker, lists []*processList) (*Broker, error) {
	var homes, filled []*Broker
	for _, l := range slices.Backward(lists) {
		if l.err == nil || errdefs.ClassOf(l.err) == errdefs.PermissionDenied {
			otherwise = l.broker
		}
		if l.self().GetHome() {
			homes = append(homes, l.broker)
			if l.self().GetStatus().GetDocumentId() != "" {
				filled = append(filled, l.broker)
			}
		}
	}
	homes, filled = slices.Compact(homes), slices.Compact(filled)
	if len(filled) > 0 {
		homes = filled
	}
	switch len(homes) {
	case 0:
		return otherwise, nil
	case 1:
		return homes[0], nil
	}
	return nil, ErrSeveralHomes.With("homes", homes[1].Name+","+homes[0].Name)
}

// isHome reports whether one of a broker group's config sync nodes takes it for the home of the accounts. It fails if
// none answers, or if one refuses the question: rights may be on there, although they are off on another.
func isHome(lists []*processList) (bool, error) {
	var silence, refusal error
	answered := false
	for _, l := range lists {
		switch class := errdefs.ClassOf(l.err); {
		case l.self().GetHome():
			return true, nil
		case l.err == nil || errors.Is(l.err, config.ErrRightsOff):
			answered = true
		case class == errdefs.Unavailable || class == errdefs.DeadlineExceeded:
			silence = l.err
		default:
			refusal = l.err
		}
	}
	if answered {
		return false, refusal
	}
	return false, cmp.Or(refusal, silence)
}

// RightsStatus asks all config sync nodes about themselves and the processes that follow them, and then the storages
// and the further addresses that are not among those. It needs a Super account, and fails only where that is missing.
func (c *Cluster) RightsStatus(ctx context.Context, further []string, withDenials bool) (*RightsStatus, error) {
	s := &RightsStatus{}
	first, cancelFirst := forOneRound(ctx)
	defer cancelFirst()
	lists := listProcesses(first, c.Brokers(), withDenials)
	second, cancelSecond := forOneRound(ctx)
	defer cancelSecond()
	lists = append(lists, fillLists(second, unlistedFollowers(c.Brokers(), lists), withDenials)...)
	for _, l := range lists {
		switch errdefs.ReasonOf(l.err) {
		case "ACCESS_DENIED", "BAD_CREDENTIALS", "NO_CREDENTIALS": // another cluster key is a problem of one node
			return nil, l.err
		}
	}
	s.addLists(lists)
	if err := c.askOthers(ctx, s, lists, further, withDenials); err != nil {
		return nil, err
	}
	s.examine()
	return s, nil
}

// addLists adds the processes that config sync nodes have listed.
func (s *RightsStatus) addLists(lists []*processList) {
	for _, l := range lists {
		if l.self() != nil { // its own report is newer than those through others
			s.add(l.self())
		}
		if l.resp.GetSealedWithOtherKey() {
			s.Problems = append(s.Problems, Problem{
				Code: "RIGHTS_OLD_KEY", Broker: l.broker.Name, Address: l.address, Notice: true,
				Reason: "some secrets are sealed with a cluster key that is not the first in its rights.keyFile",
				Remedy: "remove no key until this notice is gone: the home's master seals them again with its own first key",
			})
		}
	}
	for _, l := range lists {
		for _, p := range l.resp.GetProcesses() {
			s.add(p)
		}
	}
}

func (s *RightsStatus) has(address string) bool {
	return slices.ContainsFunc(s.Processes, func(p *config.ProcessRights) bool { return p.GetAddress() == address })
}

func (s *RightsStatus) add(p *config.ProcessRights) {
	if !slices.ContainsFunc(s.Processes, func(o *config.ProcessRights) bool {
		return o.GetAddress() == p.GetAddress() && o.GetService() == p.GetService() && o.GetGroup() == p.GetGroup()
	}) {
		s.Processes = append(s.Processes, p)
	}
}

// askOthers adds the processes that follow no config sync node, such as those that have rights off.
func (c *Cluster) askOthers(
	ctx context.Context, s *RightsStatus, lists []*processList, further []string, withDenials bool,
) error {
	var others []*config.ProcessRights
	note := func(service, group string, addresses ...string) {
		for _, addr := range addresses {
			if !s.has(addr) {
				others = append(others, &config.ProcessRights{Service: service, Group: group, Address: addr})
				s.Processes = append(s.Processes, others[len(others)-1])
			}
		}
	}
	for _, l := range lists {
		if l.err != nil {
			note("configsync", l.broker.Name, l.address)
		}
	}
	for _, b := range c.Brokers() {
		note("storage", b.Name, b.Storages...)
	}
	status := c.Status(ctx)
	for _, b := range status.Brokers {
		note("storage", b.Name, b.standbys()...)
	}
	for _, b := range status.Brokers {
		if b.Witness != nil {
			note("witness", "", b.Witness.GetAddress())
		}
	}
	for _, p := range status.Proxies {
		note("proxy", "", p.Address)
	}
	note("ledger", "", c.o.Ledger...)
	note("", "", further...)
	if len(others) == 0 {
		return nil
	}
	caller, err := config.Dial(c.o.config(Nodes{ConfigSyncs: []string{others[0].GetAddress()}}))
	if err != nil {
		return err
	}
	ctx, cancel := forOneRound(ctx)
	defer cancel()
	errs := make([]error, len(others))
	var all sync.WaitGroup
	for i, p := range others {
		all.Go(func() { errs[i] = fillIn(ctx, caller.Rights(), p, withDenials) })
	}
	all.Wait()
	for i, err := range errs {
		if err != nil {
			s.fault("RIGHTS_UNKNOWN", others[i], "it does not say how it checks rights: "+err.Error(), "")
		}
	}
	return caller.Close()
}

func fillIn(ctx context.Context, r *config.Rights, p *config.ProcessRights, withDenials bool) error {
	said, err := r.Process(ctx, p.GetAddress(), withDenials)
	if errors.Is(err, config.ErrRightsOff) {
		p.Status = &authzv1.GuardStatus{Mode: modeOff}
		return nil
	}
	p.Status, p.Denials = said.GetStatus(), said.GetDenials()
	return err
}
