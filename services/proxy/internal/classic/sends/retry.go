package sends

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

const (
	// firstRetryLevel is the delay level of a first retry, 10 s; each further one has the next.
	firstRetryLevel = 3
	defaultRetries  = 16
	// retryPutTimeout bounds the put of a retry message. It leaves time to tell the coordinator if no slave has it.
	retryPutTimeout = 1500 * time.Millisecond
	// holdTimeout bounds the call that tells the coordinator of a retry which is already confirmed.
	holdTimeout = 500 * time.Millisecond
	// originSearchTimeout bounds the search for the original of a retry message.
	originSearchTimeout = time.Second
)

// chooseRetryQueue chooses one of the queues that the group asks for and that its retry topic has.
func (s *Service) chooseRetryQueue(ctx context.Context, b *brokers.Broker, topic string, asked int32) int32 {
	if asked <= 1 {
		return 0
	}
	_, data, err := b.QueueData(ctx, topic, brokers.AnyQueuesFit)
	if err != nil { // the put reports an outage
		return 0
	}
	return rand.Int32N(max(min(asked, data.ReadQueues, data.WriteQueues), 1))
}

// storeRetry stores a message that a group has failed on: with its delay in the retry topic, or as a dead letter if it
// is exhausted. The limit of retries is the client's, and without one the group's. It fills in the batch, which may
// already describe the sender.
func (c *Conn) storeRetry(
	ctx context.Context, b *brokers.Broker, batch *route.Batch, name string, m *client.Message,
	exhausted func(limit int64) bool, limit int64,
) (*client.Result, error) {
	group, topic, err := b.EnsureRetryTopic(ctx, name)
	if err != nil {
		return nil, err
	}
	if limit < 0 && group != nil && group.RetryMaxTimes != nil {
		limit = int64(group.GetRetryMaxTimes())
	} else if limit < 0 {
		limit = defaultRetries
	}
	if limit < 0 {
		limit = math.MaxInt64
	}
	dropControlProperties(m.GetProperties())
	rocketmq.DropFalseOrigins(m.GetProperties())
	record.Fit(m.GetProperties())
	m.Topic = topic
	if queues := brokers.RetryQueueCount(group); queues > 0 && !exhausted(limit) {
		batch.QueueID = c.service.chooseRetryQueue(ctx, b, topic, queues)
		return c.putRetry(ctx, b, batch, name, m)
	}
	m.Topic = rocketmq.DeadLetterPrefix + name
	delete(m.GetProperties(), record.PropertyDelay)
	if err := b.EnsureTopic(ctx, m.GetTopic(), 1); err != nil {
		return nil, err
	}
	return c.putRetry(ctx, b, batch, name, m)
}

// dropControlProperties removes from a retry message the properties that control a put, except its delay level.
func dropControlProperties(props map[string]string) {
	record.Keep(props, props)
	maps.DeleteFunc(props, func(name, _ string) bool { return name != record.PropertyDelay && record.SteersPut(name) })
}

// storeClientRetry is storeRetry for a copy that the client has made, whose attempts include the retry that it asks
// for. The Java client names them only in its first try to send it, so later tries are judged by the delay level. An
// orderly consumer sends only what it has given up.
func (x *pendingSend) storeClientRetry() (*client.Result, error) {
	s, m := x.conn.service, x.messages[0].Proto()
	group := strings.TrimPrefix(m.GetTopic(), rocketmq.RetryPrefix)
	level, _ := strconv.ParseInt(m.GetProperties()[record.PropertyDelay], 10, 16) // 0 without one
	failed := m.GetProperties()[rocketmq.PropertyRetryTopic] != ""
	if failed && m.GetReconsumeTimes() == 0 && level >= firstRetryLevel {
		m.ReconsumeTimes = int32(level - firstRetryLevel + 1)
	}
	b, err := s.brokerOfOriginal(x.ctx, m, x.broker)
	if err != nil {
		return nil, err
	}
	return x.conn.storeRetry(x.WithClient(x.ctx), b, &x.batch, group, m, func(limit int64) bool {
		return int64(m.GetReconsumeTimes()) > limit || failed && s.opts.HasQueueLocks(group)
	}, x.maxAttempts)
}

// brokerOfOriginal returns the broker group that stores the original of a retry message, if it has a master. Only there
// is the original redelivered if a failover loses the retry. Otherwise it returns the client's random choice. After
// an error the client tries again, and nothing is stored yet.
func (s *Service) brokerOfOriginal(
	ctx context.Context, m *client.Message, chosen *brokers.Broker,
) (*brokers.Broker, error) {
	props := m.GetProperties()
	req := &storagev1.GetByKeyRequest{
		Topic: props[rocketmq.PropertyRetryTopic], Key: props[record.PropertyUniqueKey], Unique: true, MaxMessages: 1,
	}
	ctx, cancel := context.WithTimeout(ctx, originSearchTimeout)
	defer cancel()
	var home atomic.Pointer[brokers.Broker]
	errs := route.DoAll(s.brokers, func(b *brokers.Broker) error {
		if b == chosen || !b.Up() || req.GetTopic() == "" || req.GetKey() == "" {
			return nil
		}
		found, err := brokers.LookUp(ctx, b, storagev1.MessageServiceClient.GetByKey, req)
		if len(found.GetMessages()) > 0 && home.CompareAndSwap(nil, b) {
			cancel()
		}
		if ctx.Err() != nil || requests.IsOutage(err) { // Other errors, such as a missing index, would come again.
			return err
		}
		return nil
	})
	if b := home.Load(); b != nil {
		return b, nil
	}
	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	return chosen, nil
}

// putRetry stores a retry or a dead letter of a group. After an error the client stores another copy, so one that is
// stored and readable is a success, also without a slave.
func (c *Conn) putRetry(
	ctx context.Context, b *brokers.Broker, batch *route.Batch, group string, m *client.Message,
) (*client.Result, error) {
	origin := m.GetProperties()[rocketmq.PropertyRetryTopic]
	if requests.CheckTopic(origin) != nil {
		origin = m.GetTopic()
	}
	epoch := b.MasterEpoch()
	if epoch > 0 && epoch < b.LastCoordinator().GetEpoch() { // The group goes on in a log that would lack the copy.
		return nil, client.ErrNoMaster.WithMsg("the proxy has yet to find the master of the group's coordinator")
	}
	// The copy keeps its message's trace context.
	put, cancel := context.WithTimeout(tracing.Untraced(ctx), retryPutTimeout)
	defer cancel()
	batch.Messages = []produce.Message{sendgroup.MessageFromProto(m)}
	results, err := b.StoreBatch(put, batch, b.LastCoordinator().StandIn != nil)
	if err != nil {
		return nil, err
	}
	result := results[0]
	if err := c.confirmRetry(ctx, b, group, origin, result, epoch); err != nil {
		return nil, err
	}
	result.Status, result.Reason = client.StatusOK, ""
	return result, nil
}

// confirmRetry returns nil if a group may go on past the original of a stored retry. Unless all slaves have the retry,
// the coordinator first holds the group's offsets for a master that lacks it.
// epoch is the epoch of the master when the put began.
func (c *Conn) confirmRetry(
	ctx context.Context, b *brokers.Broker, group, origin string, put *client.Result, epoch int64,
) error {
	var err error
	switch acked := put.GetAckedSlaves(); {
	case put.GetStatus() != client.StatusOK || acked == 0:
		_, err = b.Coordinator.ConfirmCopy(ctx, group, origin, put, epoch)
		readable := put.GetStatus() == client.StatusOK || put.GetStatus() == client.StatusSlaveNotAvailable
		if err != nil && (!readable || errors.Is(err, coordinator.ErrCopyNotConfirmed)) {
			return err
		}
	case acked < b.LastCoordinator().GetSlaves():
		call, cancel := context.WithTimeout(ctx, holdTimeout)
		defer cancel()
		// If the coordinator is gone, the next one learns of the retry when it checks the client's positions.
		_, _ = b.Coordinator.ConfirmCopy(call, group, origin, put, 0)
	}
	c.positions.RecordRetry(b, group, put.GetOffset()+int64(put.GetSize()))
	if err != nil { // the coordinator learns of the copy before it takes the client's next commit
		c.positions.InvalidatePositions(b, group)
	}
	return nil
}

// SendBack stores a retry or a dead letter for a message that a consumer has failed to process.
func (c *Conn) SendBack(ctx context.Context, r *requests.Request) (wire.Answer, error) {
	b, group, offset := r.Broker(), r.GroupField("group"), r.OffsetField("offset")
	level, limit := int64(r.Int32Field("delayLevel")), r.IntFieldOr("maxReconsumeTimes", -1)
	if r.Err != nil {
		return wire.Answer{}, r.Err
	}
	stored, err := r.AuthorizedMessageAt(ctx, b, offset, rights.Sub)
	if err != nil {
		return wire.Answer{}, err
	}
	props, attempts := wire.PropertiesForCopy(stored), int64(min(max(stored.ReconsumeTimes, 0), 1<<30))
	id := record.OffsetMessageID(b.StoreHost(c.LocalAddr), offset)
	if !idMatchesMessage(r.Fields["originMsgId"], stored) { // a later master has put another message there
		return wire.Answer{}, errdefs.Invalid("offset", "the message at %d is %s, not %.64q",
			offset, cmp.Or(props[record.PropertyUniqueKey], id), r.Fields["originMsgId"])
	}
	// A producer can set the property too.
	if props[rocketmq.PropertyRetryTopic] == "" || !rights.IsCopy(wire.RealTopic(stored)) {
		props[rocketmq.PropertyRetryTopic] = wire.RealTopic(stored)
	}
	props[propOriginID] = cmp.Or(props[propOriginID], id)
	props[record.PropertyDelay] = wire.Itoa(cmp.Or(level, firstRetryLevel+attempts))
	// The caller may read the message, so what is left to check is who else would get the copy.
	if err := c.Env.Core.CheckRetry(ctx, r.Caller, group); err != nil {
		return wire.Answer{}, err
	}
	_, err = c.storeRetry(ctx, b, new(route.Batch), group, &client.Message{
		Body: stored.Body, Properties: props, Flag: stored.Flag, SysFlag: stored.SysFlag & wire.BodyFlags,
		BornTimestamp: stored.BornTimestamp, BornHost: stored.BornHost.String(), ReconsumeTimes: int32(attempts + 1),
	}, func(limit int64) bool { return level < 0 || attempts >= limit }, limit)
	return wire.Answer{}, err
}

// idMatchesMessage reports whether an id can name a message: it is empty, the message's own, or made of its offset.
func idMatchesMessage(id string, m *record.View) bool {
	return id == "" || id == wire.PropertyOf(m, record.PropertyUniqueKey) ||
		strings.HasSuffix(id, fmt.Sprintf("%016X", m.PhysicalOffset))
}
