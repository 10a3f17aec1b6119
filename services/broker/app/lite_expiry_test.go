package app

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/internal/lite/liteexpiry"
)

// expiryRig is a broker with the parent topic chats, and the lite group app.
type expiryRig struct {
	*readRig
	t        *testing.T
	ctx      context.Context //nolint:containedctx // bounds all calls of one test
	tables   *config.Client
	members  *coordinator.Client
	messages storagev1.MessageServiceClient
	offsets  configsyncv1.OffsetServiceClient
}

func startExpiryRig(t *testing.T, sets ...string) *expiryRig {
	t.Helper()
	l := load(t, "", "", append([]string{
		"storage.listen=" + freeNodes(t, 1)[0], "proxy.listen=" + servicetest.FreeAddr(t),
		"storePathRootDir=" + t.TempDir(), "telemetry.debugListen=127.0.0.1:0",
		"storage.mappedFileSizeCommitLog=8MiB", "configsync.liteExpiryMinute=5ms",
	}, sets...)...)
	l.has(t)
	r := &expiryRig{readRig: &readRig{TB: t, cfg: l.Config, log: &servicetest.Record{}}, t: t}
	serveRead(r.readRig, Spec(""), r.cfg, r.cfg.Common)
	o := coordinator.Options{
		Storage: client.Options{Addresses: []string{r.cfg.Storage.Advertise}},
		Config:  config.Options{Addresses: []string{r.cfg.ConfigSync.Advertise}, TryTimeout: testkit.Patience},
	}
	dial := func(addr string) *grpc.ClientConn {
		return closing(t, need(grpcx.Dial(addr, grpcx.ClientOptions{}))(t))
	}
	r.messages = storagev1.NewMessageServiceClient(dial(r.cfg.Storage.Advertise))
	r.offsets = configsyncv1.NewOffsetServiceClient(dial(r.cfg.ConfigSync.Advertise))
	r.ctx, r.tables = r.bounded(), closing(t, need(config.Dial(o.Config))(t))
	r.members = closing(t, need(coordinator.Dial(o))(t))
	r.storage = closing(t, need(client.Dial(r.ctx, o.Storage))(t))
	parent := &config.Topic{Name: "chats", ReadQueues: 1, WriteQueues: 1, Attributes: map[string]string{
		"message.type": "LITE", rocketmq.AttributeLiteExpiration: "1",
	}}
	need(r.tables.Topics().Create(r.ctx, parent, nil))(t)
	bound := map[string]string{rocketmq.AttributeLiteParent: "chats"}
	need(r.tables.Groups().Create(r.ctx, &config.Group{Name: "app", Attributes: bound}, nil))(t)
	return r
}

func (r *expiryRig) send(name, body string) {
	r.Helper()
	m := &client.Message{Topic: "chats", Body: []byte(body)}
	r.must(client.SetLiteTopic(m, name))
	need(r.storage.Producer(client.ProducerOptions{}).Put(r.ctx, m))(r.t)
}

func (r *expiryRig) count() int64 {
	req := &storagev1.ListQueuesRequest{LiteParent: "chats", PageSize: 1}
	return need(r.messages.ListQueues(r.ctx, req))(r.t).GetLiteCount()
}

func (r *expiryRig) hasOffset(name string) bool {
	req := &configsyncv1.QueryRequest{Group: "app", Topic: rocketmq.LiteQueue("chats", name)}
	return len(need(r.offsets.Query(r.ctx, req))(r.t).GetOffsets()) > 0
}

// consume receives and acknowledges one message, which must have this body.
func (r *expiryRig) consume(token uint64, body string) {
	r.Helper()
	batch := need(r.members.Receive(r.ctx, coordinator.Request{
		Group: "app", Topic: "chats", ClientID: "m", Lite: true, LiteToken: token, MaxMessages: 1, Wait: time.Minute,
	}))(r.t)
	if len(batch.Messages) != 1 || string(batch.Messages[0].GetMessage().GetBody()) != body {
		r.Fatalf("received %v, want %s", batch.Messages, body)
	}
	batch.Done(1)
	for _, err := range r.members.Ack(r.ctx, "app", "chats", batch.Messages[0].Handle) {
		r.must(err)
	}
}

func TestLiteTopicsExpireOnceTheyAreRead(t *testing.T) {
	t.Parallel()
	r := startExpiryRig(t)
	token := need(r.members.SyncLite(r.ctx, &coordinator.LiteChange{
		Group: "app", Topic: "chats", ClientId: "m", Add: []string{"a"},
	}))(t).GetToken()
	r.send("a", "first life")
	r.send("b", "for no group")
	testkit.Eventually(t, "the expiry of b alone", func() bool {
		b := &storagev1.ListQueuesRequest{Topic: rocketmq.LiteQueue("chats", "b")}
		expiries := &storagev1.ListQueuesRequest{Topic: liteexpiry.Topic}
		return len(need(r.messages.ListQueues(r.ctx, expiries))(t).GetQueues()) == 1 &&
			len(need(r.messages.ListQueues(r.ctx, b))(t).GetQueues()) == 0
	})
	r.consume(token, "first life")
	testkit.Eventually(t, "the expiry of a", func() bool { return r.count() == 0 && !r.hasOffset("a") })
	r.send("a", "second life")
	r.consume(token, "second life")

	r.send("a", "unread")
	r.must(r.tables.Topics().Delete(r.ctx, "chats", config.Condition{}))
	testkit.Eventually(t, "the removal of the lite topics", func() bool { return r.count() == 0 && !r.hasOffset("a") })
}

func TestAnImportedOffsetHidesNoMessageOfALiteTopic(t *testing.T) {
	t.Parallel()
	r := startExpiryRig(t, "configsync.liteExpiryMinute=1m")
	file := &config.File{
		Kind: configsyncv1.Kind_KIND_CONSUMER_OFFSETS, Name: "consumerOffset.json",
		Data: []byte(`{"offsetTable":{"%LMQ%$chats$gone@app":{0:1},"%LMQ%$chats$there@app":{0:1}}}`),
	}
	r.send("there", "read")
	testkit.Eventually(t, "the queue", func() bool {
		req := &storagev1.ListQueuesRequest{LiteParent: "chats"}
		queues := need(r.messages.ListQueues(r.ctx, req))(t).GetQueues()
		return len(queues) == 1 && queues[0].GetMaxQueueOffset() == 1
	})
	need(need(r.tables.Admin(""))(t).Import(r.ctx, []*config.File{file}, false, false))(t)
	if gone, there := r.hasOffset("gone"), r.hasOffset("there"); gone || !there {
		t.Errorf("an offset without a queue is imported: %v; one within its queue: %v", gone, there)
	}
}
