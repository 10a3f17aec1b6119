package app

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"

	authzv1 "github.com/tandemlog/tandem/gen/tandem/authz/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/rightstest"
	configsync "github.com/tandemlog/tandem/services/configsync/app"
	proxy "github.com/tandemlog/tandem/services/proxy/app"
	storage "github.com/tandemlog/tandem/services/storage/app"
)

// guarded is a storage, a config sync node and a proxy that enforce rights, in this process. As a broker they take
// connections in memory, also from the test's clients.
type guarded struct {
	*rightstest.Cluster
	t                    *testing.T
	ctx                  context.Context //nolint:containedctx // bounds all calls of one test
	storage, sync, proxy string
	log                  *servicetest.Record
	auditFile            string
}

// inBothForms runs a test on separate services and on a broker.
func inBothForms(t *testing.T, test func(t *testing.T, g *guarded)) {
	t.Parallel()
	for _, form := range []string{"separate", "broker"} {
		t.Run(form, func(t *testing.T) {
			t.Parallel()
			test(t, startGuarded(t, form == "broker"))
		})
	}
}

func startGuarded(t *testing.T, asBroker bool, sets ...string) *guarded {
	t.Helper()
	g := &guarded{t: t, Cluster: rightstest.New(t), log: &servicetest.Record{}, auditFile: filepath.Join(t.TempDir(), "audit")}
	sets = append(sets, "storage.listen="+freeNodes(t, 1)[0], "proxy.listen="+servicetest.FreeAddr(t),
		"storePathRootDir="+t.TempDir(), "telemetry.debugListen=127.0.0.1:0", "telemetry.logLevel=debug",
		"storage.mappedFileSizeCommitLog=1MiB", "storage.maxMessageSize=128KiB", "storage.mappedFileSizeConsumeQueue=2000",
		"storage.defaultTopicQueueNums=1", "storage.transactionTimeOut=100ms", "storage.transactionCheckInterval=100ms",
		"storage.transactionCheckMax=1000", "rights.mode=enforce", "rights.keyFile="+g.KeyFile, "rights.auditFile="+g.auditFile)
	l := load(t, "", "", sets...)
	l.has(t)
	c := l.Config
	g.storage, g.sync, g.proxy = c.Storage.Advertise, c.ConfigSync.Advertise, c.Proxy.Listen
	t.Cleanup(g.checkLogs)
	if asBroker {
		serveInside(g, Spec(""), c, c.Common)
	} else {
		serveInside(g, storage.Spec(""), &c.Storage, c.Storage.Common)
		serveInside(g, configsync.Spec(""), &c.ConfigSync, c.ConfigSync.Common)
		serveInside(g, proxy.Spec(""), &c.Proxy, c.Proxy.Common)
	}
	var cancel context.CancelFunc
	g.ctx, cancel = context.WithTimeout(t.Context(), 2*testkit.Patience)
	t.Cleanup(cancel)
	for _, name := range []string{"orders", "payroll"} {
		topic := &config.Topic{Name: name, ReadQueues: 1, WriteQueues: 1}
		need(g.config(g.root()).Topics().Create(g.ctx, topic, nil))(t)
	}
	admin := storagev1.NewStorageAdminServiceClient(g.dial(g.storage, g.root()))
	testkit.Eventually(t, "the topic table at the storage", func() bool { // without it, no topic is new
		return need(admin.Status(g.ctx, &storagev1.StatusRequest{}))(t).GetTopicTable().GetKnown()
	})
	return g
}

func serveInside[C any](g *guarded, spec service.Spec[C], c *C, common service.Common) {
	g.t.Helper()
	common.Telemetry.LogWriter = g.log
	running := need(servicetest.Serve(spec.Name, common, func(env *service.Env) ([]service.Actor, error) {
		return spec.Build(g.t.Context(), c, env)
	}))(g.t)
	g.t.Cleanup(func() {
		if err := running.Stop(); err != nil {
			g.t.Errorf("stop of %s: %v", spec.Name, err)
		}
	})
}

// checkLogs looks for secrets in all that the services have written, at level debug.
func (g *guarded) checkLogs() {
	audit, _ := os.ReadFile(g.auditFile)
	written := g.log.String() + string(audit)
	for _, token := range []string{
		rightstest.SecretPrefix, g.Key, g.Keys.NodeToken(), g.Keys.RootToken(), rightstest.As("app").Token(),
		rightstest.As(rightstest.Admin).Token(),
	} {
		if secret := token[strings.Index(token, ":")+1:]; strings.Contains(written, secret) {
			g.t.Errorf("the logs have %s", secret)
		}
	}
	if g.t.Failed() {
		g.t.Log(g.log.Tail())
	}
}

// need returns what yields the value, or ends the test.
func need[V any](v V, err error) func(*testing.T) V {
	return func(t *testing.T) V {
		t.Helper()
		testkit.Must(t, err)
		return v
	}
}

func errorOf[V any](_ V, err error) error { return err }

func (g *guarded) is(what string, err, want error) {
	g.t.Helper()
	if !errors.Is(err, want) {
		g.t.Errorf("%s: %v, want %v", what, err, want)
	}
}

func (g *guarded) root() grpcx.Credentials { return authz.Root(g.Keys) }

// install replaces the accounts as an operator does, and waits until all three services have them.
func (g *guarded) install(accounts ...rights.Account) {
	g.t.Helper()
	req := &configsyncv1.ImportRightsRequest{Document: g.Document(accounts...).EncodeFile(), Replace: true}
	need(configsyncv1.NewRightsServiceClient(g.dial(g.sync, g.root())).ImportRights(g.ctx, req))(g.t)
	status := func(addr string) func() *authzv1.GuardStatus {
		c := authzv1.NewGuardServiceClient(g.dial(addr, g.root()))
		return func() *authzv1.GuardStatus { return need(c.Status(g.ctx, &authzv1.StatusRequest{}))(g.t).GetStatus() }
	}
	want := status(g.sync)()
	for _, addr := range []string{g.storage, g.proxy} {
		has := status(addr)
		testkit.Eventually(g.t, "the accounts at "+addr, func() bool {
			s := has()
			return s.GetDocumentId() == want.GetDocumentId() && s.GetCounter() == want.GetCounter()
		})
	}
}

func closing[C interface{ Close() error }](t *testing.T, c C) C {
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func (g *guarded) dial(addr string, as grpcx.Credentials) *grpc.ClientConn {
	return closing(g.t, need(grpcx.Dial(addr, grpcx.ClientOptions{Credentials: as}))(g.t))
}

func (g *guarded) options(as grpcx.Credentials) coordinator.Options {
	return coordinator.Options{
		Storage: client.Options{Addresses: []string{g.storage}, Credentials: as},
		Config:  config.Options{Addresses: []string{g.sync}, Credentials: as, TryTimeout: testkit.Patience},
	}
}

func (g *guarded) client(as grpcx.Credentials) *client.Client {
	return closing(g.t, need(client.Dial(g.ctx, g.options(as).Storage))(g.t))
}

func (g *guarded) config(as grpcx.Credentials) *config.Client {
	return closing(g.t, need(config.Dial(g.options(as).Config))(g.t))
}

func (g *guarded) coordinator(as grpcx.Credentials) *coordinator.Client {
	return closing(g.t, need(coordinator.Dial(g.options(as)))(g.t))
}

func (g *guarded) producer(as grpcx.Credentials) *client.Producer {
	return g.client(as).Producer(client.ProducerOptions{})
}

func messageTo(topic string) *client.Message {
	return &client.Message{Topic: topic, Body: []byte("of " + topic)}
}

// put stores a message as root, and waits until it can be read.
func (g *guarded) put(m *client.Message) *client.Result {
	g.t.Helper()
	c := g.client(g.root())
	r := need(c.Producer(client.ProducerOptions{}).Put(g.ctx, m))(g.t)
	testkit.Eventually(g.t, "the message in its queue", func() bool {
		got, _ := c.Reader().Get(g.ctx, &client.GetRequest{Topic: m.GetTopic(), QueueOffset: max(r.GetQueueOffset(), 0)})
		return r.GetQueueOffset() < 0 || len(got.GetMessages()) > 0
	})
	return r
}
