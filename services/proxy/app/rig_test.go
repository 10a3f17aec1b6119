package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	configsyncapp "github.com/tandemlog/tandem/services/configsync/app"
	"github.com/tandemlog/tandem/services/internal/process/programtest"
	storageapp "github.com/tandemlog/tandem/services/storage/app"
)

const childVariable = "PROXY_TEST_CHILD"

var (
	scratch string // holds the binaries and the shared broker group
	started *cluster.Cluster
	guarded *cluster.Cluster // see secured
	serial  atomic.Int64
)

func TestMain(m *testing.M) {
	if os.Getenv(childVariable) != "" {
		os.Exit(service.Main(Spec(""))) //nolint:forbidigo // it is the service now
	}
	if serve, ok := backends[filepath.Base(os.Args[0])]; ok {
		grpcx.PoolBuffers()
		os.Exit(serve()) //nolint:forbidigo // likewise
	}
	var err error
	if scratch, err = os.MkdirTemp(inMemory(), "tandem-proxy-test-"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(scratch)
	if err := linkBackends(); err != nil {
		panic(err)
	}
	m.Run()
	for _, group := range []*cluster.Cluster{started, guarded} {
		if group != nil {
			_ = group.Close()
		}
	}
}

// inMemory returns a folder in memory if the system has one with room, else "". A classic request has 2.5 s, also if
// it creates a group and a topic. Beside a build that writes to the same disk, their syncs can take longer.
func inMemory() string {
	const folder, room = "/dev/shm", 1 << 30
	var fs syscall.Statfs_t
	if syscall.Statfs(folder, &fs) != nil || fs.Bavail*uint64(fs.Bsize) < room {
		return ""
	}
	return folder
}

// backends are the services behind a proxy. Started under the name of one, the test binary is that service.
var backends = map[string]func() int{
	"storage":    func() int { return service.Main(storageapp.Spec("")) },
	"configsync": func() int { return service.Main(configsyncapp.Spec("")) },
}

// linkBackends puts the backends into scratch: built programs where there are some, else the test binary.
func linkBackends() error {
	self, err := os.Executable()
	for name := range backends {
		program := self
		if built := programtest.PrebuiltDir(); built != "" {
			program = filepath.Join(built, name)
		}
		err = errors.Join(err, os.Symlink(program, filepath.Join(scratch, name)))
	}
	return err
}

func startBroker(dir string, nodes int) (*cluster.Cluster, error) {
	return cluster.NewLauncher(scratch, dir).Start(context.Background(), nodes, "autoCreateTopicEnable=false",
		"mappedFileSizeCommitLog=16MiB", "telemetry.exporter=stdout", "telemetry.sampleRatio=0")
}

// shared is a master and a slave for the tests that do them no harm.
var shared = sync.OnceValues(func() (_ *cluster.Cluster, err error) {
	started, err = startBroker(filepath.Join(scratch, "shared"), 2)
	return started, err
})

// machineAddresses has the []netip.Prefix of the tests whose proxies need known addresses.
var machineAddresses sync.Map

// rig is a proxy in this process, and a client with a topic and a group of one name.
type rig struct {
	v2.MessagingServiceClient
	t       testing.TB
	name    *v2.Resource
	broker  *cluster.Cluster
	cfg     *Config
	env     *service.Env
	running *servicetest.Running
	conn    *grpc.ClientConn
	log     *servicetest.Record
	account login
}

// newRig starts a proxy before the shared broker group, and creates a topic of this type unless that is empty.
func newRig(t testing.TB, kind string, changes ...func(*Config)) *rig {
	t.Helper()
	return newRigAt(t, shared, kind, changes...)
}

func newRigAt(t testing.TB, group func() (*cluster.Cluster, error), kind string, changes ...func(*Config)) *rig {
	t.Helper()
	r := &rig{t: t, name: &v2.Resource{Name: fmt.Sprint("t", serial.Add(1))}, cfg: defaultConfig()}
	var err error
	r.broker, err = group()
	r.must(err)
	c, log := r.cfg, &servicetest.Record{}
	r.log = log
	c.Listen, c.Storages, c.ConfigSyncs = servicetest.FreeAddr(t), r.broker.Addrs, r.broker.SyncAddrs
	c.Telemetry.DebugListen, c.Telemetry.LogWriter, c.ShutdownTimeout = "127.0.0.1:0", log, time.Minute
	c.Classic.Routes = routesLocal // The proxies of other tests report to the same broker group.
	for _, change := range changes {
		change(c)
	}
	r.must(c.Validate())
	r.running, err = servicetest.Serve("proxy", c.Common, func(env *service.Env) ([]service.Actor, error) {
		r.env = env
		if addresses, given := machineAddresses.Load(t); given {
			env.Machine.Addresses = func() []netip.Prefix { return addresses.([]netip.Prefix) }
		}
		return build(t.Context(), c, env)
	})
	r.must(err)
	r.conn = servicetest.Dial(t, strings.Replace(c.Listen, "0.0.0.0", "127.0.0.1", 1))
	r.MessagingServiceClient = v2.NewMessagingServiceClient(r.conn)
	t.Cleanup(func() {
		if err := errors.Join(r.conn.Close(), r.running.Stop()); err != nil || t.Failed() {
			t.Errorf("stop: %v\n%s", err, log.Tail())
		}
	})
	if kind != "" {
		r.must(r.broker.AddTopic(r.ctx(), r.name.GetName(), kind))
	}
	return r
}

// twin is the same client at another proxy.
func (r *rig) twin(changes ...func(*Config)) *rig {
	other := newRig(r.t, "", changes...)
	other.name = r.name
	return other
}

func (r *rig) must(err error) {
	r.t.Helper()
	testkit.Must(r.t, err)
}

func (r *rig) ctx() context.Context {
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	r.t.Cleanup(cancel)
	return metadata.AppendToOutgoingContext(ctx, append(r.account.headers(), "x-mq-client-id", "client-"+r.name.GetName())...)
}

type answer interface{ GetStatus() *v2.Status }

// expect returns a check of the results of a call.
func (r *rig) expect(code v2.Code) func(answer, error) {
	return func(a answer, err error) {
		r.t.Helper()
		if err != nil || a.GetStatus().GetCode() != code {
			r.t.Fatalf("got %v, %v; want %v", a.GetStatus(), err, code)
		}
	}
}

type props = v2.SystemProperties

func (r *rig) message(body string, sys *props) *v2.Message {
	sys = cmp.Or(sys, &props{})
	sys.MessageId = cmp.Or(sys.GetMessageId(), fmt.Sprintf("%034X", serial.Add(1)))
	return &v2.Message{Topic: r.name, Body: []byte(body), SystemProperties: sys}
}

func (r *rig) trySend(messages ...*v2.Message) (*v2.SendMessageResponse, error) {
	return r.SendMessage(r.ctx(), &v2.SendMessageRequest{Messages: messages})
}

func (r *rig) send(messages ...*v2.Message) *v2.SendResultEntry {
	r.t.Helper()
	resp, err := r.trySend(messages...)
	r.expect(v2.Code_OK)(resp, err)
	return resp.GetEntries()[0]
}

// received is the stream of a receive: its first response and its messages.
type received struct {
	*v2.ReceiveMessageResponse
	messages []*v2.Message
}

type request = v2.ReceiveMessageRequest

// receive fills in what req leaves out.
func (r *rig) receive(req *request) (received, error) { return r.receiveWith(r.ctx(), req) }

func (r *rig) receiveWith(ctx context.Context, req *request) (got received, err error) {
	req.Group, req.MessageQueue = cmp.Or(req.Group, r.name), cmp.Or(req.MessageQueue, &v2.MessageQueue{Topic: r.name})
	req.InvisibleDuration = cmp.Or(req.InvisibleDuration, durationpb.New(time.Hour))
	stream, err := r.ReceiveMessage(ctx, req)
	for err == nil {
		var resp *v2.ReceiveMessageResponse
		if resp, err = stream.Recv(); resp.GetMessage() != nil {
			got.messages = append(got.messages, resp.GetMessage())
		}
		got.ReceiveMessageResponse = cmp.Or(got.ReceiveMessageResponse, resp)
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return got, err
}

// take receives exactly n messages.
func (r *rig) take(n int, req *request) (all []*v2.Message) {
	r.t.Helper()
	for len(all) < n {
		got, err := r.receive(req)
		r.expect(v2.Code_OK)(got, err)
		all = append(all, got.messages...)
	}
	if len(all) > n {
		r.t.Fatalf("received %v; want %d messages", all, n)
	}
	return all
}

func (r *rig) expectNothing() {
	r.t.Helper()
	r.expect(v2.Code_MESSAGE_NOT_FOUND)(r.receive(&request{LongPollingTimeout: durationpb.New(50 * time.Millisecond)}))
}

func handleOf(m *v2.Message) string { return m.GetSystemProperties().GetReceiptHandle() }

func (r *rig) ack(handles ...string) (*v2.AckMessageResponse, error) {
	req := &v2.AckMessageRequest{Group: r.name, Topic: r.name}
	for _, h := range handles {
		req.Entries = append(req.Entries, &v2.AckMessageEntry{ReceiptHandle: h})
	}
	return r.AckMessage(r.ctx(), req)
}

func (r *rig) postpone(handle string, d time.Duration) (*v2.ChangeInvisibleDurationResponse, error) {
	return r.ChangeInvisibleDuration(r.ctx(), &v2.ChangeInvisibleDurationRequest{
		Group: r.name, Topic: r.name, ReceiptHandle: handle, InvisibleDuration: durationpb.New(d),
	})
}

func (r *rig) deadLetter(handle string) (answer, error) {
	return r.ForwardMessageToDeadLetterQueue(r.ctx(),
		&v2.ForwardMessageToDeadLetterQueueRequest{Group: r.name, Topic: r.name, ReceiptHandle: handle})
}

var endpoints = &v2.Endpoints{Scheme: v2.AddressScheme_IPv4, Addresses: []*v2.Address{{Host: "127.0.0.1", Port: 1}}}

func (r *rig) queryRoute() (*v2.QueryRouteResponse, error) {
	return r.QueryRoute(r.ctx(), &v2.QueryRouteRequest{Topic: r.name, Endpoints: endpoints})
}

func (r *rig) producerSettings() *v2.Settings {
	return &v2.Settings{PubSub: &v2.Settings_Publishing{Publishing: &v2.Publishing{Topics: []*v2.Resource{r.name}}}}
}

func (r *rig) consumerSettings() *v2.Settings {
	return &v2.Settings{PubSub: &v2.Settings_Subscription{Subscription: &v2.Subscription{
		Group: r.name, Subscriptions: []*v2.SubscriptionEntry{{Topic: r.name}},
	}}}
}

// greet opens a Telemetry stream and returns it with the answer to the settings.
func greet(
	ctx context.Context, c v2.MessagingServiceClient, settings *v2.Settings,
) (v2.MessagingService_TelemetryClient, *v2.Settings, error) {
	stream, err := c.Telemetry(ctx)
	if err != nil {
		return nil, nil, err
	}
	_ = stream.Send(&v2.TelemetryCommand{Command: &v2.TelemetryCommand_Settings{Settings: settings}}) // Recv says why not
	command, err := stream.Recv()
	return stream, command.GetSettings(), err
}

// metric returns the value of the first series whose name begins with the prefix.
func (r *rig) metric(prefix string) float64 {
	r.t.Helper()
	all := servicetest.Metrics(r.t, r.env.DebugAddr())
	line := all[slices.IndexFunc(all, func(line string) bool { return strings.HasPrefix(line, prefix) })]
	value, err := strconv.ParseFloat(line[strings.LastIndex(line, " ")+1:], 64)
	r.must(err)
	return value
}

// awaitMetric waits until a series that matches the pattern has the value.
func (r *rig) awaitMetric(pattern string, value int) {
	r.t.Helper()
	line := regexp.MustCompile(fmt.Sprintf("^%s.* %d$", pattern, value))
	r.must(r.broker.Await(r.ctx(), line.String(), func() bool {
		return slices.ContainsFunc(servicetest.Metrics(r.t, r.env.DebugAddr()), line.MatchString)
	}))
}
