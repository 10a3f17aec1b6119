package cli

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"slices"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/services/tandemctl/internal/console"
	"github.com/tandemlog/tandem/services/tandemctl/internal/playground"
	"github.com/tandemlog/tandem/services/tandemctl/internal/traces"
)

// start starts the nodes. With --traces, the receiver starts before them, and the console when they are ready.
func (p *play) start(ctx context.Context) error {
	if !p.Traces {
		return p.Start(ctx)
	}
	store := traces.NewStore()
	receive := func(ctx context.Context, l net.Listener) error { return traces.Serve(ctx, l, store, nil) }
	if err := p.serve(ctx, p.OTLPListen, receive); err != nil {
		return err
	}
	if err := p.Start(ctx); err != nil {
		return err
	}
	cluster := admin.Options{Timeout: p.a.timeout, MaxMessage: int(p.a.maxMessage), Patience: p.a.nodePatience()}
	addresses := playground.Addresses(slices.Concat(p.Nodes, p.ConfigSyncs, p.Proxies))
	if p.Ledger {
		cluster.Ledger, addresses = addresses, nil
	}
	o := console.Options{
		Open: consoleOpener(addresses, cluster), CheckAdmin: adminCheck(cluster), Traces: store,
		Log: log.New(p.a.errOut, "", 0),
	}
	show := func(ctx context.Context, l net.Listener) error { return console.Serve(ctx, l, o) }
	return p.serve(ctx, p.ConsoleListen, show)
}

// serve runs a server until stopServers is called. It outlasts ctx, because stopping nodes export their last spans.
func (p *play) serve(ctx context.Context, address string, server func(context.Context, net.Listener) error) error {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return fmt.Errorf("serve the traces: %w", err)
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	p.serverStops = append(p.serverStops, stop)
	p.servers.Go(func() error { return server(ctx, l) })
	return nil
}

func (p *play) stopServers() error {
	for _, stop := range p.serverStops {
		stop()
	}
	return p.servers.Wait()
}

// restartCommand returns the command that starts a process again.
func (p *play) restartCommand(n *playground.Process) string {
	command := n.Bin + " -config " + n.Config
	if p.Traces {
		return playground.ExportDelay + " " + command
	}
	return command
}

// introduceTraces prints where the traces are, and a command that makes one.
func (p *play) introduceTraces(w io.Writer, command string) {
	if !p.Traces {
		return
	}
	sayf(w, "Traces: http://%s/traces\n", p.ConsoleListen)
	if p.Rights {
		sayf(w, "  Log in as %s, with the secret above.\n", playground.Admin)
	}
	sayf(w, "  Run `%s %s`, and open the newest trace.\n", p.a.name(), command)
	sayf(w, "  Your applications can add their spans by OTLP at http://%s.\n\n", p.OTLPListen)
}
