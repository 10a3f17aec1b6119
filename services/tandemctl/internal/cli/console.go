package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/tandemctl/internal/console"
	"github.com/tandemlog/tandem/services/tandemctl/internal/traces"
)

const defaultConsoleAddr = "127.0.0.1:10980"

// consoleFlags are the flags of the command console.
type consoleFlags struct {
	console.Options

	listen, cert, key string
	otlpListen        string
	ledger, allow     []string
	openTo            []string
	allowResend       bool
}

func (a *app) consoleCommand() *cobra.Command {
	var f consoleFlags
	cmd := &cobra.Command{
		Use:   "console",
		Short: "Serve a web page that shows and manages topics, consumer groups, messages and nodes",
		Long: "Serve a web page for the cluster at --addr: a live picture of replication with " +
			"problems and remedies,\n" +
			"topics and consumer groups with plots and settings, message search, delayed messages and dead letters.\n" +
			"It runs until Ctrl-C.\n\n" +
			"It is read-only and on loopback unless flags say otherwise. --allow names the actions that it offers:\n" +
			"  resend    resend dead letters\n" +
			"  send      send a test message\n" +
			"  offsets   reset the offsets of a consumer group\n" +
			"  topics    create and change topics\n" +
			"  groups    create and change consumer groups\n" +
			"  delete    delete topics with their messages; all does not include it\n\n" +
			"Each action asks first. With ACL (rights.mode), each visitor logs in with an account, and acts with the\n" +
			"rights of that account. Without ACL, the actions use the cluster key of this command.\n\n" +
			"With --otlp-listen it also receives OpenTelemetry traces, keeps the latest ones in memory, and draws them.\n" +
			"With ACL, only administrators see them.",
		Example: "  tandemctl console --addr 10.0.0.1:8081\n" +
			"  tandemctl console --allow all\n" +
			"  tandemctl console --otlp-listen 127.0.0.1:4317\n" +
			"  tandemctl console --listen :10980 --host tandem.example.com --allow resend,offsets\n" +
			"  tandemctl console --ledger 10.0.0.1:20911,10.0.0.2:20911,10.0.0.3:20911",
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			addresses := a.target.addresses
			if len(f.ledger) > 0 && !a.target.named {
				addresses = nil // only the ledger was named
			}
			return a.console(cmd.Context(), addresses, f)
		},
	}
	fs := cmd.Flags()
	fs.StringVar(&f.listen, "listen", defaultConsoleAddr,
		"`address` to serve on, as host:port; port 0 chooses a free port")
	fs.StringVar(&f.otlpListen, "otlp-listen", "",
		"receive OTLP traces by gRPC and HTTP at this `address` (host:port)")
	fs.StringSliceVar(&f.Hosts, "host", nil, "host `names` that browsers may use for the console, besides its address")
	fs.StringSliceVar(&f.openTo, "open-to", nil,
		"IP `ranges` to serve, besides private addresses and this machine's subnets")
	fs.StringSliceVar(&f.allow, "allow", nil,
		"`actions` to offer: all, or some of resend, send, offsets, topics, groups, delete")
	fs.BoolVar(&f.allowResend, "allow-changes", false, "the same as --allow resend; it allows no other action")
	fs.StringVar(&f.cert, "https-cert", "", "serve HTTPS with the certificate in this PEM `file`")
	fs.StringVar(&f.key, "https-key", "", "PEM `file` with the private key for --https-cert")
	fs.StringSliceVar(&f.ledger, "ledger", strings.FieldsFunc(a.env(ledgerAddrVar), func(r rune) bool { return r == ',' }),
		"`addresses` of a ledger's nodes to show too (env "+ledgerAddrVar+")")
	return cmd
}

func (a *app) console(ctx context.Context, addresses []string, f consoleFlags) (err error) {
	if f.allowResend {
		f.allow = append(f.allow, string(console.Resend))
	}
	if f.Allow, err = console.ParsePermits(f.allow); err != nil {
		return wrapUsage(err)
	}
	f.Neighbours = &network.Neighbours{Interfaces: network.InterfaceAddresses}
	if f.Neighbours.Further, err = rights.ParseSources(f.openTo...); err != nil {
		return usagef("--open-to: %s", errdefs.As(err).Msg)
	}
	o := a.clusterOptions()
	o.Ledger, o.OnRetry = trimmed(f.ledger), nil
	if o.Credentials != nil {
		operator := &lazyCluster{addresses: addresses, options: o}
		defer operator.close()
		f.Operator, o.Credentials = operator.get, nil
	}
	f.Open, f.CheckAdmin = consoleOpener(addresses, o), adminCheck(o)
	f.UsageAt = func(proxy string) console.UsageLister { return proxyUsage{a, proxy} }
	if err := a.checkConsoleAddresses(ctx, addresses, f.Open); err != nil {
		return err
	}
	l, url, err := f.listener(ctx, a.errOut)
	if err != nil {
		return err
	}
	otlp, err := f.otlpListener(ctx)
	if err != nil {
		return errors.Join(err, l.Close())
	}
	f.Log = log.New(a.errOut, "", 0)
	mode := "read-only"
	if len(f.Allow) > 0 {
		mode = "changes allowed: " + f.Allow.String()
	}
	if beyondLoopback(l) {
		sayf(a.errOut, "The console listens beyond loopback. Without ACL, all who reach it can read every message.\n")
		if len(f.Allow) > 0 {
			sayf(a.errOut, "They can then also use these actions: %s.\n", f.Allow)
		}
		if f.cert == "" {
			sayf(a.errOut, "Pages and logins travel in plain text; --https-cert and --https-key encrypt them.\n")
		}
	}
	sayf(a.out, "Console: %s  (%s; Ctrl-C ends it)\n", url, mode)
	servers, ctx := errgroup.WithContext(ctx)
	if otlp != nil {
		sayf(a.out, "Traces:  %straces  (received by OTLP at %s)\n", url, otlp.Addr())
		if beyondLoopback(otlp) {
			sayf(a.errOut, "The OTLP port has neither TLS nor a login. All who reach it can add spans.\n")
		}
		f.Traces = traces.NewStore()
		servers.Go(func() error { return traces.Serve(ctx, otlp, f.Traces, f.Neighbours) })
	}
	servers.Go(func() error { return a.watchConsoleCertificates(ctx, f) })
	servers.Go(func() error { return console.Serve(ctx, l, f.Options) })
	return servers.Wait()
}

// checkConsoleAddresses fails for a wrong command line, and warns of nodes that are out of reach. Nodes that are down
// are for the page to show.
func (a *app) checkConsoleAddresses(ctx context.Context, addresses []string, open console.Opener) error {
	var l admin.Layout
	switch c, err := open(ctx, console.Login{}); {
	case err == nil:
		l = c.Layout()
		_ = c.Close() // nothing is lost by a failed goodbye
	case errdefs.ClassOf(err) == errdefs.InvalidArgument:
		return wrapUsage(err)
	case a.credentials != nil:
		l, _ = admin.Discover(ctx, addresses, a.clusterOptions()) // After a failure, the layout has no proxy.
	}
	if a.checkNodesInReach(ctx, l) != nil {
		say(a.errOut, "The console needs the nodes, but this machine reaches only the proxy. Run it in their network.")
	}
	return nil
}

func beyondLoopback(l net.Listener) bool {
	at, ok := l.Addr().(*net.TCPAddr)
	return ok && !at.IP.IsLoopback()
}

// consoleOpener connects each visitor to the cluster. The options must have no credentials.
func consoleOpener(addresses []string, o admin.Options) console.Opener {
	return func(ctx context.Context, login console.Login) (*admin.Cluster, error) {
		o := o
		if login.Account != "" {
			o.Credentials = authz.Account(login.Account, login.Secret)
		}
		return admin.Open(ctx, addresses, o)
	}
}

// lazyCluster connects to a cluster when it is first needed, and again after a failure.
type lazyCluster struct {
	addresses []string
	options   admin.Options

	mu      sync.Mutex
	cluster *admin.Cluster
}

func (l *lazyCluster) get(ctx context.Context) (_ *admin.Cluster, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cluster == nil {
		l.cluster, err = admin.Open(ctx, l.addresses, l.options)
	}
	return l.cluster, err
}

func (l *lazyCluster) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cluster != nil {
		_ = l.cluster.Close() // nothing is lost by a failed goodbye
	}
}

// adminCheck recognizes an administrator by asking for a node's denials. Every service has that call, a ledger too, and
// refuses it to other accounts even in the mode audit.
func adminCheck(o admin.Options) console.AdminCheck {
	return func(ctx context.Context, login console.Login, address string) error {
		c, err := config.Dial(config.Options{
			Addresses: []string{address}, TLS: o.TLS, Credentials: authz.Account(login.Account, login.Secret),
		})
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }() // nothing is lost by a failed goodbye
		_, err = c.Rights().Process(ctx, address, true)
		return err
	}
}

// otlpListener listens for spans. It returns nil without --otlp-listen.
func (f *consoleFlags) otlpListener(ctx context.Context) (l net.Listener, err error) {
	if f.otlpListen != "" {
		if _, _, err := net.SplitHostPort(f.otlpListen); err != nil {
			return nil, usagef("--otlp-listen %q is not host:port, such as 127.0.0.1:4317", f.otlpListen)
		}
		if l, err = new(net.ListenConfig).Listen(ctx, "tcp", f.otlpListen); err != nil {
			return nil, fmt.Errorf("%w; choose another address with --otlp-listen", err)
		}
	}
	return l, nil
}

// listener listens as the flags say, and returns where a browser on this machine finds that.
func (f *consoleFlags) listener(ctx context.Context, log io.Writer) (_ net.Listener, url string, _ error) {
	host, _, err := net.SplitHostPort(f.listen)
	if err != nil {
		return nil, "", usagef("--listen %q is not host:port, such as %s", f.listen, defaultConsoleAddr)
	}
	for _, name := range f.Hosts {
		if name == "" || strings.ContainsAny(name, "/* ") {
			return nil, "", usagef("--host %q is not a host name such as tandem.example.com", name)
		}
	}
	var current func() *tls.Config
	if (f.cert == "") != (f.key == "") {
		return nil, "", usagef("--https-cert and --https-key must be given together")
	} else if f.cert != "" {
		files := grpcx.TLSSection{CertFile: f.cert, KeyFile: f.key}
		if current, _, err = files.Configs(slog.New(slog.NewTextHandler(log, nil))); err != nil {
			return nil, "", usagef("%s", httpsFlags.Replace(err.Error()))
		}
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", f.listen)
	if err != nil {
		return nil, "", fmt.Errorf("%w; choose another address with --listen", err)
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "localhost"
	}
	f.Hosts = append(f.Hosts, host)
	_, port, _ := net.SplitHostPort(l.Addr().String()) // it is a TCP address
	url = "://" + net.JoinHostPort(host, port) + "/"
	if f.cert == "" {
		return l, "http" + url, nil
	}
	renewed := &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return current(), nil }}
	return tls.NewListener(l, renewed), "https" + url, nil
}

// introduceConsole prints how to open the console on a playground.
func (p *play) introduceConsole(w io.Writer) {
	if p.Traces { // The playground serves the console itself.
		return
	}
	sayf(w, "  %s console   # then watch it in a browser: http://%s/\n", p.a.name(), defaultConsoleAddr)
}

// httpsFlags turns the names of the TLS settings into the console's flags.
var httpsFlags = strings.NewReplacer("tls.certFile", "--https-cert", "tls.keyFile", "--https-key")
