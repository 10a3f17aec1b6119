package cli

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/version"
)

// statusPatience is how long a single status waits for a silent node of a cluster, at least.
const statusPatience = 3 * time.Second

// noticeEvery is how often status -w looks at the consumer groups.
const noticeEvery = 10 * time.Second

// clusterStatus shows a cluster once, or again and again.
func (a *app) clusterStatus(ctx context.Context, l admin.Layout, every time.Duration) error {
	o := a.clusterOptions()
	if every == 0 {
		o.Patience = max(o.Patience, statusPatience)
	}
	c, err := admin.OpenAt(ctx, l, o)
	if err != nil {
		return wrapUsage(err)
	}
	defer func() { _ = c.Close() }() // nothing is lost by a failed goodbye
	var notices []admin.Problem
	var noticed time.Time
	status := func() *admin.Status {
		s := c.Status(ctx)
		led := !slices.ContainsFunc(s.Brokers, func(b admin.BrokerStatus) bool { return b.Master == "" || b.Leader == "" })
		if led && time.Since(noticed) > noticeEvery && (s.Healthy() || !a.repeats) {
			notices, noticed = asProblems(a.consumerNotices(ctx, c)), time.Now()
		}
		s.AddNotices(notices...)
		return s
	}
	if every > 0 {
		return a.redraw(ctx, every, func(w io.Writer) error { return a.showCluster(w, status()) })
	}
	s := status()
	if err := cmp.Or(ctx.Err(), a.showCluster(a.out, s)); err != nil || s.Healthy() {
		return err
	}
	return errReported
}

func (a *app) showCluster(w io.Writer, s *admin.Status) error {
	if a.json() {
		return printCluster(w, s)
	}
	p := a.page(w, s.At)
	for _, b := range s.Brokers {
		p.brokerGroup(b)
	}
	p.proxies(s.Proxies)
	p.problems(s, s.Problems, true)
	verdict := "all is well"
	if n := len(faultsOf(s)); n > 0 {
		verdict = human.Plural(n, "problem")
	}
	if len(s.Problems) > 0 {
		say(w)
	}
	sayf(w, "%s: %s\n", human.Plural(len(s.Brokers), "broker group"), verdict)
	return nil
}

const notReached = "not reached"

func (p page) brokerGroup(b admin.BrokerStatus) {
	if b.Failover == "" {
		sayf(p.w, "%s  no storage answers\n", b.Name)
	} else {
		sayf(p.w, "%s  failover: %s\n", b.Name, b.Failover)
	}
	var storages, configSyncs [][]string
	for _, s := range b.Storages {
		storages = append(storages, storageRow(s))
	}
	for _, n := range b.ConfigSyncs {
		configSyncs = append(configSyncs, configSyncRow(n))
	}
	if len(storages) > 0 {
		p.rows([]string{"STORAGE", "ID", "ROLE", "STATE", "EPOCH", "WRITTEN", "LAG", "DISK FREE", "VERSION"}, storages...)
	}
	p.witness(b.Witness)
	if i := slices.IndexFunc(b.Storages, func(s admin.StorageStatus) bool { return s.Addr == b.Master }); i >= 0 {
		p.archive(b.Storages[i].Status)
	}
	if len(configSyncs) > 0 {
		p.rows([]string{"CONFIG SYNC", "ID", "ROLE", "STATE", "EPOCH", "TOPICS", "GROUPS"}, configSyncs...)
	}
	say(p.w)
}

func storageRow(v admin.StorageStatus) []string {
	s := v.Status
	if v.Err != nil {
		return []string{v.Addr, "-", "-", notReached, "-", "-", "-", "-", "-"}
	}
	state, lag := "sends refused", "-"
	switch {
	case diagnosis.Writable(s):
		state = "writable"
	case v.Follows != "":
		state, lag = human.LinkState(v.Link), human.Size(v.LagBytes)
	case s.GetRole() == storagev1.Role_ROLE_SLAVE:
		state = "no master"
	}
	return []string{
		v.Addr, itoa(s.GetNodeId()), client.RoleName(s.GetRole()), state, itoa(v.Epoch),
		itoa(s.GetWatermarks().GetWrittenOffset()), lag, human.Size(s.GetDiskFree()),
		version.Numbered(s.GetVersion()),
	}
}

func configSyncRow(n diagnosis.ConfigSync) []string {
	s := n.Status
	if n.Err != nil {
		return []string{n.Addr, "-", "-", notReached, "-", "-", "-"}
	}
	role, worst, entries := "slave", configsyncv1.SyncState_SYNC_STATE_UNSPECIFIED, map[configsyncv1.Kind]int64{}
	if s.GetMaster() {
		role = "master"
	}
	for _, k := range s.GetKinds() {
		worst, entries[k.GetKind()] = max(worst, k.GetState()), k.GetVersion().GetEntries()
	}
	return []string{
		n.Addr, itoa(s.GetNodeId()), role, syncName(worst), itoa(s.GetEpoch()),
		itoa(entries[configsyncv1.Kind_KIND_TOPICS]), itoa(entries[configsyncv1.Kind_KIND_SUBSCRIPTION_GROUPS]),
	}
}

func (p page) proxies(all []admin.ProxyStatus) {
	if len(all) == 0 {
		sayf(p.w, "proxies  none has reported\n\n")
		return
	}
	var rows [][]string
	for _, proxy := range all {
		r := proxy.Report
		state := "up " + human.Duration(p.now.Sub(r.GetStartedAt().AsTime()))
		if !proxy.Up {
			state = "silent " + human.Duration(r.GetAge().AsDuration())
		}
		rows = append(rows, []string{
			preview([]byte(proxy.Address), 0), preview([]byte(r.GetHost()), 0), state,
			preview([]byte(strings.Join(proxy.Routes(), ", ")), 0), preview([]byte(version.Numbered(r.GetVersion())), 0),
		})
	}
	say(p.w, "proxies")
	p.rows([]string{"PROXY", "MACHINE", "STATE", "BROKER GROUPS", "VERSION"}, rows...)
	say(p.w)
}

// printCluster writes a line for each node, and a last one with the verdict and the problems.
func printCluster(w io.Writer, s *admin.Status) (err error) {
	add := func(broker, service, addr string, status proto.Message, failure error) {
		err = errors.Join(err, printNode(w, nodeLine{Broker: broker, Service: service, Address: addr}, status, failure))
	}
	for _, b := range s.Brokers {
		for _, n := range b.Storages {
			add(b.Name, "storage", n.Addr, n.Status, n.Err)
		}
		for _, n := range b.ConfigSyncs {
			add(b.Name, "configsync", n.Addr, n.Status, n.Err)
		}
	}
	for _, p := range s.Proxies {
		add("", "proxy", p.Address, p.Report, nil)
	}
	type detailed struct {
		admin.Problem
		Findings []admin.Problem `json:"findings,omitempty"`
	}
	problems := make([]detailed, len(s.Problems))
	for i, p := range s.Problems {
		problems[i] = detailed{p, s.FindingsOf(p)}
	}
	return errors.Join(err, printJSON(w, struct {
		Healthy  bool       `json:"healthy"`
		Problems []detailed `json:"problems"`
	}{s.Healthy(), problems}))
}
