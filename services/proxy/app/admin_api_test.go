package app

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
	"github.com/tandemlog/tandem/services/internal/adminapi"
)

func onAllInterfaces(address string) string {
	return strings.Replace(address, "127.0.0.1", "0.0.0.0", 1)
}

func TestWhenTheAdminAPIIsOn(t *testing.T) {
	t.Parallel()
	nodes, err := secured()
	testkit.Must(t, err)
	open := func() string { return onAllInterfaces(servicetest.FreeAddr(t)) }
	withKey := func(mode, setting string) func(*Config) {
		return func(c *Config) { c.Rights.Mode, c.Rights.KeyFile, c.AdminAPI = mode, nodes.KeyFile(), setting }
	}
	for name, change := range map[string]func(*Config){
		"on: loopback":           func(*Config) {},
		"on: by the setting":     func(c *Config) { c.Listen, c.AdminAPI = open(), "ON" },
		"on: a key that is lent": withKey(authz.Audit, adminOn),
		"off: by the setting":    withKey(authz.Enforce, adminOff),
		"off: allowAdmin":        func(c *Config) { c.Listen, c.Classic.AllowAdmin = open(), true },
		"off: a classic port":    func(c *Config) { c.Classic.Listen = []string{open()} },
		"off: an external port":  func(c *Config) { c.ExternalListen = "0.0.0.0:0" },
		"off: a balancer":        func(c *Config) { c.TrustedBalancers = []string{"127.0.0.1"} },
		"off: a key, ACLs off":   withKey(authz.Off, adminAuto),
		"on: a key, audit":       withKey(authz.Audit, adminAuto),
		"on: a key, the default": withKey(authz.Protected, adminAuto),
		"off: a client certificate": func(c *Config) {
			pem := servicetest.SelfSigned(t, "proxy")
			c.BrokerTLS = BrokerTLS{CertFile: pem + ".crt", KeyFile: pem + ".key", CAFile: pem + ".crt"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := newRigAt(t, secured, "", change).node().admin("GetLayout", "")
			refused := errors.Is(err, adminapi.ErrOff) && strings.Contains(errdefs.As(err).Remedy, "adminAPI")
			if on := strings.HasPrefix(name, "on"); on && err != nil || !on && !refused {
				t.Error(err)
			}
		})
	}
}

func TestTheAdminAPIAnswersWhileAllNodesAreDown(t *testing.T) {
	t.Parallel()
	r := newRig(t, "", func(c *Config) {
		c.Storages, c.ConfigSyncs = []string{servicetest.FreeAddr(t)}, []string{servicetest.FreeAddr(t)}
	})
	r.adminSays("GetLayout", "", r.cfg.Storages[0])
	r.adminSays("GetClusterStatus", "", r.cfg.Storages[0], r.cfg.Listen)
	r.awaitMetric(`rpc_server_call_duration_seconds_count.*tandem.admin.v1.ClusterService/GetLayout`, 1)
}

func TestAdminCallsAreBoundedAndEndWithTheProxy(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	for _, method := range []string{"GetLayout", "WatchClusterStatus"} {
		r.adminFails(method, fmt.Sprintf("broker:%q", strings.Repeat("x", 300<<10)), grpcx.ReasonMessageTooLarge)
	}
	var watch adminv1.ClusterService_WatchClusterStatusClient
	var err error
	for range 16 {
		watch, err = adminv1.NewClusterServiceClient(r.conn).WatchClusterStatus(r.ctx(), &adminv1.WatchClusterStatusRequest{})
		r.must(err)
		_, err = watch.Recv()
		r.must(err)
	}
	r.adminFails("WatchClusterStatus", "", "TOO_MANY_ADMIN_CALLS")
	r.adminSays("GetLayout", "", "broker-a")
	r.send(r.message("sends go on", nil))
	r.must(r.running.Stop())
	for err == nil {
		_, err = watch.Recv()
	}
	if !errors.Is(grpcx.FromStatus(err), grpcx.ErrDraining) {
		t.Errorf("the stream ends with %v", err)
	}
}

// over returns the rig with another connection to its proxy.
func (r *rig) over(options ...grpc.DialOption) *rig {
	conn, err := grpc.NewClient(r.cfg.Listen, options...)
	r.must(err)
	r.t.Cleanup(func() { _ = conn.Close() })
	other := *r
	other.conn = conn
	return &other
}

func TestAnAdminCallerIsKnownByCertificateAndSource(t *testing.T) {
	t.Parallel()
	for _, trusted := range [][]string{nil, {"127.0.0.1"}} {
		host := fmt.Sprintf("host%d.test", serial.Add(1))
		pem := servicetest.SelfSigned(t, host)
		r := newSecuredRig(t, "NORMAL", func(c *Config) {
			c.TrustedBalancers, c.TLS = trusted, PortTLS{CertFile: pem + ".crt", KeyFile: pem + ".key", CAFile: pem + ".crt"}
		})
		r.node().adminSays("CreateAccount", `secret:"a secret" account{name:"$" certificate_names:"`+host+`"
			rules{resource:"Topic:$" actions:"Get" source_ips:"10.0.0.1"}}`)
		r.may() // It waits until the proxy has all accounts.
		certificate, err := tls.LoadX509KeyPair(pem+".crt", pem+".key")
		r.must(err)
		secure := credentials.NewTLS(&tls.Config{Certificates: []tls.Certificate{certificate}, InsecureSkipVerify: true})
		balancer := grpc.WithContextDialer(func(_ context.Context, address string) (net.Conn, error) {
			conn, err := net.Dial("tcp", address)
			if err == nil {
				_, err = io.WriteString(conn, "PROXY TCP4 10.0.0.1 10.0.0.2 1 2\r\n")
			}
			return conn, err
		})
		byToken := r.by(login{key: r.name.GetName(), secret: "a secret"})
		byToken.adminFails("GetTopic", `name:"$"`, "ACCESS_DENIED")
		for _, user := range []*rig{
			r.over(balancer, grpc.WithTransportCredentials(secure)),
			byToken.over(balancer, grpc.WithTransportCredentials(insecure.NewCredentials())),
		} {
			user.adminSays("WhoAmI", "", host)
			if trusted == nil {
				user.adminFails("GetTopic", `name:"$"`, "ACCESS_DENIED")
			} else {
				user.adminSays("GetTopic", `name:"$"`, "NORMAL")
			}
		}
	}
}

func TestTheAuditLogHasTheCallerAndTheResultOfEachChange(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "audit")
	user := newSecuredRig(t, "", func(c *Config) { c.Rights.AuditFile = file }).may("Super")
	user.adminSays("CreateTopic", `topic{name:"$"} validate_only:true`)
	user.adminSays("CreateTopic", `topic{name:"$"}`)
	user.adminSays("ListTopics", "")
	user.adminFails("Promote", `broker:"x" node_id:0 force:true`, "NO_SUCH_BROKER")
	user.adminFails("ResendDeadLetters", `broker:"x" group:"$" validate_only:true`, "NO_SUCH_BROKER")
	data, err := os.ReadFile(file)
	user.must(err)
	lines := slices.DeleteFunc(strings.Split(string(data), "\n"), func(line string) bool {
		return !strings.Contains(line, `"account":"`+user.account.key+`","address":"127.0.0.1:`)
	})
	want := []string{
		`"resource":"Topic:$","target":"validate_only=true","fields":"topic.name=\"$\" validate_only=true",` +
			`"decision":"allowed","dryRun":true,"version"`,
		`"resource":"Topic:$","fields":"topic.name=\"$\"","decision":"allowed","version"`,
		`"target":"broker=x node_id=0 force=true","fields":"broker=\"x\" node_id=0 force=true",` +
			`"decision":"allowed","reason":"NO_SUCH_BROKER"`,
		`"Group:$","target":"broker=x group=$ validate_only=true",` +
			`"fields":"broker=\"x\" group=\"$\" validate_only=true",` +
			`"decision":"allowed","dryRun":true,"reason":"NO_SUCH_BROKER"`,
	}
	if !slices.EqualFunc(lines, want, func(line, part string) bool { return strings.Contains(line, user.named(part)) }) {
		t.Errorf("the log has:\n%s", data)
	}
}

func TestAnAdminChangeIsOneTraceAndAReadIsNone(t *testing.T) {
	t.Parallel()
	nodes, spans := startEnforcingPair(t, "telemetry.tracesExporter=stdout"), &spantest.Recorder{}
	r := newRigAt(t, func() (*cluster.Cluster, error) { return nodes, nil }, "", func(c *Config) {
		c.Rights.Mode, c.Rights.KeyFile = authz.Enforce, nodes.KeyFile()
		c.Telemetry.TracesExporter, c.Telemetry.SpanWriter = "stdout", spans.Writer("proxy")
	}).node()
	// A slave's first transfer belongs to no change.
	r.must(nodes.AddTopic(t.Context(), "first", "NORMAL"))
	o := nodes.ConfigOptions(nodes.SyncAddrs[1])
	o.Local = true
	slave, err := config.Dial(o)
	r.must(err)
	defer slave.Close()
	r.must(nodes.Await(r.ctx(), "a slave that follows", func() bool {
		_, err := slave.Topics().Get(t.Context(), "first")
		return err == nil
	}))
	for _, read := range []string{"ListTopics", "GetClusterStatus", "WatchClusterStatus"} {
		r.adminSays(read, "")
	}
	r.adminSays("CreateTopic", `topic{name:"$-traced"}`)
	change := spans.AwaitTree(t, `
		CreateTopic | @proxy rpc.method=tandem.admin.v1.TopicService/CreateTopic
		  CreateTopic | rpc.method=tandem.configsync.v1.TopicService/CreateTopic`)[0].Trace
	if all := spans.Spans(); len(all.Of(change)) != len(all) {
		t.Errorf("there are other traces: %v", all)
	}
	for _, n := range r.broker.Nodes {
		r.must(r.broker.Await(r.ctx(), "the trace at each config sync node", func() bool {
			log, _ := os.ReadFile(n.Sync().Log)
			return strings.Contains(string(log), change)
		}))
	}
	r.adminFails("RetireBroker", `broker:"x"`, "NO_SUCH_BROKER")
	spans.AwaitTree(t, "RetireBroker | ERROR error.type=NO_SUCH_BROKER")
}
