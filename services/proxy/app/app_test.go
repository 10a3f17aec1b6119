package app

import (
	"crypto/tls"
	"errors"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

func TestConfig(t *testing.T) {
	t.Parallel()
	servicetest.PrintsTheExample(t, childVariable, "proxy")
	if keys := groupKeys.Undecided(defaultConfig()); len(keys) > 0 {
		t.Errorf("groupKeys in settings.go must say once of each key whether it may differ between nodes: %v", keys)
	}
	if keys, err := service.Undocumented(defaultConfig(), docs); err != nil || len(keys) > 0 {
		t.Errorf("undocumented: %v, %v", keys, err)
	}
	for key, change := range map[string]func(*Config){
		"listen":                func(c *Config) { c.Listen = "8081" },
		"storages":              func(c *Config) { c.Storages = nil },
		"storages[0]":           func(c *Config) { c.Storages = []string{c.Listen} },
		"storages[1]":           func(c *Config) { c.Storages = append(c.Storages, "a b/127.0.0.1:1") },
		"configsyncs":           func(c *Config) { c.Storages = append(c.Storages, "b/127.0.0.1:1") },
		"configsyncs[0]":        func(c *Config) { c.ConfigSyncs = c.Storages },
		"classic.listen[0]":     func(c *Config) { c.Classic.Listen = []string{c.Listen} },
		"classic.listen[1]":     func(c *Config) { c.Classic.Listen = []string{"broker-a/:1", "broker-b/:2"} },
		"externalListen":        func(c *Config) { c.ExternalListen = "127.0.0.1:8079" },
		"classic.advertise[0]":  func(c *Config) { c.Classic.Advertise = []string{"0.0.0.0:8081"} },
		"classic.advertise[1]":  func(c *Config) { c.Classic.Advertise = []string{"a:1", "b:1"} },
		"maxMessageSize":        func(c *Config) { c.MaxMessageSize = 0 },
		"drainDelay":            func(c *Config) { c.DrainDelay = c.ShutdownTimeout },
		"allowPlainText":        func(c *Config) { c.AllowPlainText = false },
		"tls.requireClientCert": func(c *Config) { c.TLS.RequireClientCert = true },
		"brokerTls.caFile":      func(c *Config) { c.BrokerTLS.CAFile = filepath.Join(t.TempDir(), "missing") },
	} {
		c := defaultConfig()
		change(c)
		if e := errdefs.As(c.Validate()); e == nil || e.Field != key {
			t.Errorf("%s: %v", key, e)
		}
	}
}

func TestTLSAndPlainTextOnOnePort(t *testing.T) {
	t.Parallel()
	cert := servicetest.SelfSigned(t)
	verifying, err := credentials.NewClientTLSFromFile(cert+".crt", "")
	testkit.Must(t, err)
	own := func(c *Config) { c.TLS.CertFile, c.TLS.KeyFile = cert+".crt", cert+".key" }
	for want, r := range map[[3]bool]*rig{
		{true, true, false}: newRig(t, ""),
		{true, true, true}:  newRig(t, "", own),
		{false, true, true}: newRig(t, "", own, func(c *Config) { c.AllowPlainText = false }),
	} {
		for i, creds := range []credentials.TransportCredentials{
			insecure.NewCredentials(), credentials.NewTLS(&tls.Config{InsecureSkipVerify: true}), verifying,
		} {
			conn, err := grpc.NewClient(r.cfg.Listen, grpc.WithTransportCredentials(creds))
			r.must(err)
			_, err = v2.NewMessagingServiceClient(conn).Heartbeat(r.ctx(), &v2.HeartbeatRequest{})
			conn.Close()
			if want[i] != (err == nil) {
				t.Errorf("client %d of %v: %v", i, want, err)
			}
		}
		r.must(grpcx.CheckLocal(r.ctx(), r.cfg.Listen, r.cfg.TLS.TLS()))
	}
}

func TestRouteFollowsTheTable(t *testing.T) {
	t.Parallel()
	r := newRig(t, "")
	r.expect(v2.Code_TOPIC_NOT_FOUND)(r.queryRoute())
	r.expect(v2.Code_OK)(r.twin(func(c *Config) { c.AutoCreateTopicEnable = true }).queryRoute())
	r.send(r.message("x", &props{MessageGroup: new("g")}))
	_, err := r.broker.Config.Topics().Update(r.ctx(), &config.Topic{Name: r.name.Name, Perm: new(int32(4))},
		[]string{"perm", "attributes"}, false, config.Condition{})
	r.must(err)
	want := &v2.MessageQueue{
		Topic: r.name, Permission: v2.Permission_READ, Broker: &v2.Broker{Name: "broker-a", Endpoints: endpoints},
		AcceptMessageTypes: []v2.MessageType{v2.MessageType_NORMAL},
	}
	r.must(r.broker.Await(r.ctx(), "the new route", func() bool {
		resp, _ := r.queryRoute()
		return len(resp.GetMessageQueues()) == 8 && proto.Equal(resp.GetMessageQueues()[0], want)
	}))
	r.expect(v2.Code_FORBIDDEN)(r.trySend(r.message("x", nil)))
}

func TestNodeGetsItsSettingsAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	ctx := metadata.AppendToOutgoingContext(r.ctx(), "x-mq-language", "HTTP")
	stream, first, err := greet(ctx, r, r.producerSettings())
	r.must(err)
	again, err := stream.Recv()
	r.expect(v2.Code_OK)(again, err)
	if first.GetPublishing().GetMaxBodySize() != 4<<20 || first.Metric == nil ||
		!proto.Equal(again.GetSettings(), first) {
		t.Errorf("settings %v, then %v", first, again)
	}
}

func TestStopEndsCallsWithoutAnError(t *testing.T) {
	t.Parallel()
	r := newRig(t, "TRANSACTION", func(c *Config) { c.MaxReceives = 1 })
	stream, _, err := greet(r.ctx(), r, r.producerSettings())
	r.must(err)
	var got, parked received
	var waiting errgroup.Group
	waiting.Go(func() (err error) { got, err = r.receive(&request{}); return err })
	r.awaitMetric("proxy_receives", 1)
	waiting.Go(func() (err error) { parked, err = r.receive(&request{}); return err })
	r.awaitMetric("proxy_receives", 2)
	r.must(errors.Join(r.running.Stop(), waiting.Wait()))
	r.expect(v2.Code_MESSAGE_NOT_FOUND)(got, nil)
	r.expect(v2.Code_MESSAGE_NOT_FOUND)(parked, nil)
	if _, err := stream.Recv(); !errors.Is(err, io.EOF) {
		t.Errorf("the Telemetry stream ended with %v", err)
	}
}

func TestBrokerGroupThatIsDown(t *testing.T) {
	t.Parallel()
	second, listed := withSecondGroup(t)
	both := func(c *Config) {
		listed(c)
		c.AutoCreateTopicEnable, c.DefaultTopicQueueNums = true, 1
	}
	r := newRig(t, "", both)
	from := func(r *rig) (broker string) { // one message that is sent and received
		r.send(r.message("x", nil))
		r.must(r.broker.Await(r.ctx(), "the message", func() bool {
			got, err := r.receive(&request{
				MessageQueue:       &v2.MessageQueue{Topic: r.name, Broker: &v2.Broker{Name: "broker-b"}},
				LongPollingTimeout: durationpb.New(0),
			})
			r.must(err)
			for _, m := range got.messages {
				broker, _, _ = strings.Cut(handleOf(m), "/")
				r.expect(v2.Code_OK)(r.ack(handleOf(m)))
			}
			return broker != ""
		}))
		return broker
	}
	for _, want := range []string{"broker-a", "broker-b"} {
		r.must(r.broker.Await(r.ctx(), "a message in "+want, func() bool { return from(r) == want }))
	}

	// A receive that names one group gets a message of either while it waits, and leaves none hidden.
	for range 4 {
		got := make(chan []*v2.Message, 1)
		r.awaitMetric("proxy_receives", 0)
		go func() {
			all, _ := r.receive(&request{
				MessageQueue:       &v2.MessageQueue{Topic: r.name, Broker: &v2.Broker{Name: "broker-b"}},
				LongPollingTimeout: durationpb.New(20 * time.Second),
			})
			got <- all.messages
		}()
		r.awaitMetric("proxy_receives", 1)
		r.send(r.message("x", nil))
		if all := <-got; len(all) != 1 || all[0].GetSystemProperties().GetDeliveryAttempt() != 1 {
			t.Fatalf("the wait ended with %v", all)
		}
	}

	second.Nodes[0].Storage().Kill()
	second.Nodes[0].Sync().Kill()
	killed := time.Now()
	fresh := r.twin(both) // has never seen the tables of broker-b
	for _, r := range []*rig{r, fresh} {
		for range 4 {
			if b := from(r); b != "broker-a" {
				t.Errorf("received from %s", b)
			}
		}
	}
	r.awaitMetric(`proxy_broker_up{.*broker="broker-b"`, 0)
	r.expect(v2.Code_HA_NOT_AVAILABLE)(fresh.trySend(r.message("x", &props{MessageGroup: new("g")})))
	unknown := &v2.Resource{Name: r.name.Name + "-perhaps-ordered-in-b"}
	// Once the broker group counts as lost, the consumer is served, but its settings are still not saved.
	if got, err := fresh.receive(&request{Group: unknown}); err != nil ||
		got.GetStatus().GetCode() != v2.Code_OK || time.Since(killed) < route.ElectionTime {
		r.expect(v2.Code_MESSAGE_NOT_FOUND)(got, err)
	}
	if g, _ := r.broker.Config.Groups().Get(r.ctx(), unknown.Name); g != nil {
		t.Errorf("created with defaults: %v", g)
	}
	if resp, err := r.queryRoute(); len(resp.GetMessageQueues()) != 2 {
		t.Errorf("the route has changed: %v, %v", resp, err)
	}
}
