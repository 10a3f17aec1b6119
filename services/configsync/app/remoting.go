package app

import (
	"cmp"
	"context"
	"net"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/services/configsync/internal/remoting/follow"
	"github.com/tandemlog/tandem/services/configsync/internal/remoting/register"
	"github.com/tandemlog/tandem/services/configsync/internal/remoting/serve"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/role"
)

func (a *app) openUpstream() error {
	c := a.cfg
	if !c.Master.Legacy {
		a.upstream = role.NewUpstream(nil, a.syncer)
		return nil
	}
	credentials, err := c.Master.credentials()
	if err != nil {
		return err
	}
	dial, err := c.Master.dialer(a.env.Machine.Network.Dial)
	if err != nil {
		return err
	}
	o := follow.Options{
		Address: c.Master.Address, Interval: c.SyncInterval, Timeout: c.SyncTimeout, MaxFrame: int(c.Remoting.MaxFrame),
		TakeLower: c.Master.TakeLowerOffsets, Dial: dial, Credentials: credentials,
		Log: a.env.Logger, Meter: a.env.MeterProvider.Meter(scope + "remoting/follow"), Tracer: a.tracer(),
	}
	if c.Storage.Address != "" {
		o.Permit = func() error { return role.CheckMayFollowJava(a.source.Role()) }
	}
	a.upstream = role.NewUpstream(follow.New(o, a.registry), a.syncer)
	return nil
}

// openRemoting listens for RocketMQ's slaves, and registers with name servers.
func (a *app) openRemoting() error {
	c := &a.cfg.Remoting
	if c.Listen == "" {
		a.openRegistrar()
		return nil
	}
	below, err := vipChannelAddress(c.Listen)
	if err != nil {
		return err
	}
	var lns []net.Listener
	for _, addr := range []string{c.Listen, below} {
		ln, err := a.env.Listen("remoting.listen", addr)
		if err != nil {
			return err
		}
		lns = append(lns, a.onlyLegacyPeers(ln))
	}
	o := serve.Options{
		BrokerAddr: c.BrokerAddr, HAServerAddr: c.HAServerAddr, MaxConns: c.MaxConnections, MaxFrame: int(c.MaxFrame),
		Log: a.env.Logger, Meter: a.env.MeterProvider.Meter(scope + "remoting/serve"),
	}
	if a.cfg.Storage.Address != "" {
		o.FlushedOffset = a.flushedOffset
	}
	server, err := serve.New(o, a.registry, a.role)
	if err != nil {
		return err
	}
	a.remoting = append(a.remoting, service.Actor{Name: "remoting", Run: func(ctx context.Context) error { return server.Serve(ctx, lns...) }})
	a.openRegistrar()
	return nil
}

func (a *app) openRegistrar() {
	c := &a.cfg.Remoting
	if len(c.NameServers) == 0 {
		return
	}
	a.registrar = register.New(register.Options{
		NameServers: c.NameServers, Cluster: a.cfg.BrokerClusterName, BrokerName: a.cfg.BrokerName,
		BrokerAddr: cmp.Or(c.ProxyAddr, c.BrokerAddr), Proxy: c.ProxyAddr != "",
		HAServerAddr: c.HAServerAddr, Dial: a.env.Machine.Network.Dial,
		Log: a.env.Logger, Meter: a.env.MeterProvider.Meter(scope + "remoting/register"),
	}, a.registry, a.role)
	a.remoting = append(a.remoting, service.Actor{Name: "name servers", Run: a.registrar.Run})
}

// flushedOffset is the end of the log that is on the storage's disk.
func (a *app) flushedOffset(ctx context.Context) (int64, error) {
	conn, err := a.conns.Get(a.cfg.Storage.Address)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, a.cfg.Storage.Timeout)
	defer cancel()
	st, err := storagev1.NewStorageAdminServiceClient(conn).Status(ctx, &storagev1.StatusRequest{})
	return st.GetWatermarks().GetFlushedOffset(), err
}
