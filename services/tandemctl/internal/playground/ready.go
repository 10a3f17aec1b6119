package playground

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// noAnswer stands for the progress until a node has answered. It is not reported.
const noAnswer = "-"

// await calls progress until that names nothing to wait for, and reports each change. It fails when a process ends.
func (p *Playground) await(ctx context.Context, late string, progress func(shown string) (string, error)) error {
	shown := noAnswer
	for {
		now, err := progress(shown)
		if err != nil || now == "" {
			return err
		}
		if now != shown && ctx.Err() == nil {
			p.Report("  " + now)
			shown = now
		}
		select {
		case n := <-p.exits:
			return errdefs.Newf(errdefs.Internal, "NODE_ENDED", "%s has ended: %v%s", n.Name, n.Wait(), n.LastLines()).
				WithRemedy("see %s and %s", n.LogFile, n.Config)
		case <-ctx.Done():
			return errdefs.Newf(errdefs.DeadlineExceeded, "NOT_IN_SYNC", "%s: %s", late, shown).
				WithRemedy("allow more time with --ready-timeout; the logs are under %s", p.Dir)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// lastRun says which node of a playground that was killed has not ended yet.
func (p *Playground) lastRun(string) (string, error) {
	for _, n := range p.all() {
		if running, err := spawn.Running(n.LogFile); running || err != nil {
			return n.Name + " of the last run has not stopped yet", err
		}
	}
	return "", nil
}

// awaitStorages waits until the storages are in sync, then the tables, and the proxy is ready.
func (p *Playground) awaitStorages(ctx context.Context) error {
	storages, err := p.dial(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = storages.Close() }() // nothing is lost if this fails
	if err := p.awaitSync(ctx, storages); err != nil || len(p.ConfigSyncs) == 0 {
		return err
	}
	c, err := config.Dial(config.Options{
		Addresses: Addresses(p.ConfigSyncs), TLS: p.Client.TLS, Credentials: p.Client.Credentials, Timeout: p.Client.Timeout,
	})
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // as above
	err = p.await(ctx, "not all tables were in sync in time", func(string) (string, error) {
		if waiting := tableProgress(diagnosis.Ask(ctx, c)); waiting != "" {
			return waiting, nil
		}
		if slices.ContainsFunc(diagnosis.Ask(ctx, storages), diagnosis.LacksConfigSync) {
			return "not all storages have reached their config sync node yet", nil
		}
		return p.proxyProgress(ctx), nil
	})
	if err != nil || !p.Rights {
		return err
	}
	return p.awaitAdmin(ctx, c)
}

// awaitSync waits until a node accepts writes and all others are in sync with it.
func (p *Playground) awaitSync(ctx context.Context, c *client.Client) error {
	return p.await(ctx, "not all nodes were in sync in time", func(shown string) (string, error) {
		all := diagnosis.Ask(ctx, c)
		if longest, none := masterless(all); none && p.Failover() {
			return "the nodes elect a master", nil
		} else if none {
			return p.promote(ctx, c, longest)
		}
		return p.progress(all, shown), nil
	})
}

// progress says what the playground waits for; shown is returned where nothing is known.
func (p *Playground) progress(all []diagnosis.Storage, shown string) string {
	for i, v := range all {
		st := v.Status
		switch {
		case v.Err != nil || st.GetRole() == storagev1.Role_ROLE_SLAVE:
		case !st.GetOpen():
			shown = strings.TrimSpace("the master accepts no writes yet " + st.GetReason())
		case int(st.GetInSyncSlaves()) < len(p.Nodes)-1:
			shown = linkProgress(st, len(p.Nodes)-1)
		case slices.ContainsFunc(all, func(v diagnosis.Storage) bool { return diagnosis.GroupReason(v.Status) != "" }):
			shown = "failover is not ready yet"
		default:
			p.Master = p.Nodes[i]
			return ""
		}
	}
	return shown
}

// linkProgress says which slaves are not in sync yet.
func linkProgress(st *client.NodeStatus, slaves int) string {
	parts := []string{fmt.Sprintf("%d of %d slaves in sync", st.GetInSyncSlaves(), slaves)}
	for _, s := range st.GetSlaves() {
		if !s.GetInSync() {
			parts = append(parts, strings.TrimSpace(fmt.Sprintf("node %d %s, %s behind %s", s.GetNodeId(), human.LinkState(s.GetState()), human.Size(s.GetLagBytes()), s.GetReason())))
		}
	}
	return strings.Join(parts, "; ")
}

// masterless returns the node with the longest log where all answer and are slaves: the master was demoted before the last stop.
func masterless(all []diagnosis.Storage) (longest diagnosis.Storage, none bool) {
	for _, v := range all {
		if v.Err != nil || v.Status.GetRole() != storagev1.Role_ROLE_SLAVE {
			return v, false
		}
		if v.Status.GetWatermarks().GetWrittenOffset() >= longest.Status.GetWatermarks().GetWrittenOffset() {
			longest = v
		}
	}
	return longest, true
}

// promote makes a node master. One that cannot be it yet is asked again.
func (p *Playground) promote(ctx context.Context, c *client.Client, v diagnosis.Storage) (string, error) {
	admin, err := c.Admin(v.Addr)
	if err != nil {
		return "", err
	}
	if _, err := admin.Promote(ctx, false); err != nil {
		return "no node is master: " + errdefs.As(err).Reason, nil
	}
	return fmt.Sprintf("%s/%d was promoted, as no node was master", v.Status.GetBrokerName(), v.Status.GetNodeId()), nil
}

// tableProgress says what config sync is waiting for, or nothing.
func tableProgress(all []diagnosis.ConfigSync) string {
	open := false
	for _, n := range all {
		if n.Err != nil {
			return "not all config sync nodes answer yet"
		}
		open = open || n.Status.GetOpen()
		for _, k := range n.Status.GetKinds() {
			switch k.GetState() {
			case configsyncv1.SyncState_SYNC_STATE_LEADING, configsyncv1.SyncState_SYNC_STATE_IN_SYNC:
			default:
				return fmt.Sprintf("the table of %s is not in sync at %s yet", human.Table(k.GetKind()), n.Addr)
			}
		}
	}
	if !open {
		return "no config sync node leads yet"
	}
	return ""
}

// proxyProgress says that the proxy is not ready, or nothing.
func (p *Playground) proxyProgress(ctx context.Context) string {
	const waiting = "the proxy is not ready yet"
	for _, n := range p.Proxies {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.DebugListen+"/readyz", nil)
		if err != nil {
			return err.Error()
		}
		req.Close = true
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return waiting
		}
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return waiting
		}
	}
	return ""
}
