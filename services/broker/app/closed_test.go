package app

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/rightstest"
	proxy "github.com/tandemlog/tandem/services/proxy/app"
)

// TestDefaultsAreClosedToOutsiders tries each gRPC method, each classic request and both raw TCP protocols without
// credentials. The debug port has its walk beside its code, and the ledger in its own tests.
func TestDefaultsAreClosedToOutsiders(t *testing.T) {
	t.Parallel()
	for name, outsider := range rightstest.Outsiders() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := serveTo(t, outsider)
			var walked []string
			for _, addr := range []string{c.Storage.Listen, c.ConfigSync.Listen, c.Proxy.Listen} {
				walked = append(walked, outsider.Walk(t, servicetest.Dial(t, onLoopback(addr)))...)
			}
			for _, m := range slices.DeleteFunc(rightstest.Methods(), ofLedger) {
				if !slices.Contains(walked, string(m.FullName())) {
					t.Errorf("no port has %s", m.FullName())
				}
			}
			walkClassicRequests(t, outsider, onLoopback(c.Proxy.Listen))
			if log := answerTo(t, c.Storage.HAListen, string(make([]byte, 8))); log != "" { // as RocketMQ's slaves begin
				t.Errorf("the replication port answers %q", log)
			}
			const greeting = "\x01TLANE\x00\x01"
			if strings.Contains(answerTo(t, c.Storage.Listen, greeting+string(make([]byte, 16))), greeting) {
				t.Error("a lane opens without a ticket")
			}

			// The storage would call that address, with its token.
			node := storagev1.NewStorageAdminServiceClient(servicetest.Dial(t, c.Storage.Listen))
			watch := need(node.WatchStatus(t.Context(), &storagev1.WatchStatusRequest{ConfigSyncAddress: "127.0.0.1:1"}))(t)
			if err := grpcx.FromStatus(errorOf(watch.Recv())); errdefs.ClassOf(err) != errdefs.Unauthenticated {
				t.Errorf("a watch as config sync: %v", err)
			}
		})
	}
}

// serveTo starts a broker that has one message, and sees all its connections as the outsider's.
func serveTo(t *testing.T, outsider rightstest.Outsider) *Config {
	t.Helper()
	_, port, _ := net.SplitHostPort(servicetest.FreeAddr(t))
	sets := []string{
		"storage.listen=" + freeNodes(t, 1)[0], "proxy.listen=0.0.0.0:" + port, "storePathRootDir=" + t.TempDir(),
		"telemetry.debugListen=127.0.0.1:0", "storage.mappedFileSizeCommitLog=1MiB", "storage.maxMessageSize=128KiB",
		"storage.mappedFileSizeConsumeQueue=2000",
	}
	keys, inside := rightstest.New(t), servicetest.CalledFrom(outsider.Address)
	if outsider.HasKey {
		sets = append(sets, "rights.keyFile="+keys.KeyFile)
	}
	l := load(t, "", "", sets...)
	l.has(t)
	c := l.Config
	c.Telemetry.LogWriter = io.Discard
	running := need(servicetest.Serve("broker", c.Common, func(env *service.Env) ([]service.Actor, error) {
		env.Machine.Network = inside
		return Spec("").Build(t.Context(), c, env)
	}))(t)
	t.Cleanup(func() { testkit.Must(t, running.Stop()) })
	own := closing(t, need(client.Dial(t.Context(), client.Options{
		Addresses: []string{c.Storage.Advertise}, Network: inside,
	}))(t))
	need(own.Producer(client.ProducerOptions{}).Put(t.Context(), messageTo("orders")))(t)
	return c
}

func onLoopback(addr string) string { return strings.Replace(addr, "0.0.0.0", "127.0.0.1", 1) }

// walkClassicRequests takes the supported requests from the page that is generated from the proxy's table.
func walkClassicRequests(t *testing.T, outsider rightstest.Outsider, addr string) {
	t.Helper()
	page := need(os.ReadFile(filepath.Join(testkit.ModuleRoot(t), "deploy/docs/reference/classic-requests.md")))(t)
	supported, _, _ := strings.Cut(string(page), "## Not supported")
	requests := regexp.MustCompile(`[|>] (\d+) (\w+)`).FindAllStringSubmatch(supported, -1)
	if len(requests) < 50 {
		t.Fatalf("the page has only %d requests", len(requests))
	}
	conn := dialRaw(t, addr)
	for _, r := range requests {
		// As a Java client, because the proxy leaves some errors of the Go client without an answer.
		request := &frame.Command{
			Code: int32(need(strconv.ParseInt(r[1], 10, 32))(t)), Language: frame.Java, Version: remoting.Version,
			Fields: map[string]string{"topic": "orders", "consumerGroup": "shop"},
		}
		need(conn.Write(append(frame.Append(nil, request, 2), "{}"...)))(t)
		answer, size, err := remoting.ReadHeader(conn, 1<<20)
		testkit.Must(t, err)
		need(io.CopyN(io.Discard, conn, int64(size)))(t)
		refused := answer.Code == remoting.NoPermission || strings.Contains(answer.Remark, "ACL")
		if refused == outsider.MayCall(t, "classic."+r[2]) {
			t.Errorf("classic.%s is refused: %t; the answer: %d %s", r[2], refused, answer.Code, answer.Remark)
		}
	}
}

func dialRaw(t *testing.T, addr string) net.Conn {
	t.Helper()
	conn := closing(t, need((&net.Dialer{}).DialContext(t.Context(), "tcp", addr))(t))
	testkit.Must(t, conn.SetDeadline(time.Now().Add(testkit.Patience)))
	return conn
}

// answerTo sends the opening of a raw protocol, and returns what the server sends before it ends the connection.
func answerTo(t *testing.T, addr, opening string) string {
	t.Helper()
	conn := dialRaw(t, addr)
	need(io.WriteString(conn, opening))(t)
	answer, err := io.ReadAll(conn)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("%s keeps the connection after %q", addr, opening)
	}
	return string(answer)
}

func TestTheKeyOpensWhatIsClosed(t *testing.T) {
	t.Parallel()
	c := serveTo(t, rightstest.Outsiders()["the internet"])
	keys := need(authz.ReadKeys(c.Rights.KeyFile))(t)
	for want, as := range map[error]grpcx.Credentials{
		nil: authz.Root(keys), rights.ErrWrongKey: authz.Root(rightstest.New(t).Keys), authz.ErrAddress: rightstest.As("app"),
	} {
		conn := closing(t, need(grpcx.Dial("dns:///"+c.Storage.Listen, grpcx.ClientOptions{Credentials: as}))(t))
		node := storagev1.NewStorageAdminServiceClient(conn)
		if _, err := node.Status(t.Context(), &storagev1.StatusRequest{}); !errors.Is(err, want) {
			t.Errorf("the status: %v, want %v", err, want)
		}
		if _, err := node.FlushNow(t.Context(), &storagev1.FlushNowRequest{}); (err == nil) != (want == nil) {
			t.Errorf("a flush: %v, want %v", err, want)
		}
	}
}

func TestAProxyThatTheNodesRefuseIsNotReady(t *testing.T) {
	t.Parallel()
	nodes := serveTo(t, rightstest.Outsiders()["local relay"])
	reasons := map[string]string{"": "needs the cluster key", rightstest.New(t).KeyFile: rights.ErrWrongKey.Msg}
	for keyFile, want := range reasons {
		c := proxy.Spec("").NewConfig()
		c.Listen, c.Telemetry.DebugListen, c.Telemetry.LogWriter = servicetest.FreeAddr(t), "127.0.0.1:0", io.Discard
		c.Storages, c.ConfigSyncs = []string{nodes.Storage.Listen}, []string{nodes.ConfigSync.Listen}
		c.Rights.KeyFile = keyFile
		testkit.Must(t, c.Validate())
		var env *service.Env
		running := need(servicetest.Serve("proxy", c.Common, func(e *service.Env) ([]service.Actor, error) {
			env = e
			return proxy.Spec("").Build(t.Context(), c, e)
		}))(t)
		testkit.Eventually(t, "the refusal as the reason", func() bool {
			return strings.Contains(fmt.Sprint(env.Ready(t.Context())), want)
		})
		if keyFile != "" {
			keys := need(authz.ReadKeys(nodes.Rights.KeyFile))(t)
			addresses := []string{onLoopback(nodes.Proxy.Listen), c.Listen}
			cluster := closing(t, need(admin.Open(t.Context(), addresses, admin.Options{Credentials: authz.Root(keys)}))(t))
			if s := cluster.Status(t.Context()); s.Healthy() || !strings.Contains(fmt.Sprint(s.Problems), "another cluster key") {
				t.Errorf("the status has the problems %v", s.Problems)
			}
		}
		testkit.Must(t, running.Stop())
	}
}

func TestPeersOnOtherMachinesNeedTheKey(t *testing.T) {
	t.Parallel()
	const refusal = "rights.keyFile"
	for sets, want := range map[string]string{
		"nodes=mq-0,mq-1,mq-2 node=mq-0":                                             refusal,
		"nodes=mq-0 standby=dr-0 node=mq-0":                                          refusal,
		"nodes=mq-0,mq-1,mq-2 node=mq-0 rights.mode=off":                             "",
		"nodes=mq-0,mq-1,mq-2 node=mq-0 rights.keyFile=" + rightstest.New(t).KeyFile: "",
		"nodes=mq-0 node=mq-0":                                                       "",
		"nodes=127.0.0.1:10911,127.0.0.1:11911 node=127.0.0.1:10911":                 "",
	} {
		err := loadAsGiven(t, "", "", strings.Fields(sets)...).err
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), "tandemctl rights keygen") {
			t.Errorf("%s: %v", sets, err)
		}
	}
}
