package admin

import (
	"cmp"
	"context"
	"regexp"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

const (
	lookUpActions    = rights.Sub | rights.Get
	defaultReadBytes = 256 << 10 // A storage returns so much where a request names no limit.
)

// callerReader reads a broker group's messages on behalf of a caller. It repeats the checks and the quota of the
// storage's Get, GetByKey and GetByOffset, because the storage sees only the server's credentials.
type callerReader struct {
	caller    *authz.Caller
	unchecked *client.Reader
}

func (c *Cluster) readerOf(b *Broker) (callerReader, error) {
	storage, err := b.Storage()
	if err != nil {
		return callerReader{}, err
	}
	return callerReader{c.caller, storage.Reader()}, nil
}

// checkQueueRead checks the right to read a topic's queues, and returns the actions that then allow a message.
func checkQueueRead(caller *authz.Caller, topic string) (rights.Action, error) {
	if caller.Checks(); caller.OwnsDeadLetters(topic) {
		return lookUpActions, nil
	}
	return rights.Sub, caller.Check(rights.Sub, rights.Topic(topic))
}

// get reads a queue with a function such as Reader.Get.
func (r callerReader) get(
	ctx context.Context, req *client.GetRequest,
	read func(context.Context, *client.GetRequest) (*client.GetResponse, error),
) (*client.GetResponse, error) {
	anyOf, err := checkQueueRead(r.caller, req.GetTopic())
	if err != nil {
		return nil, err
	}
	if req.MaxBytes, err = r.awaitRoom(ctx); err != nil {
		return nil, err
	}
	resp, err := read(ctx, req)
	if err != nil {
		return nil, err
	}
	return resp, r.admit(ctx, anyOf, req.GetTopic(), resp.GetMessages()...)
}

func (r callerReader) getByKey(ctx context.Context, req *client.GetByKeyRequest) (*client.GetByKeyResponse, error) {
	err := r.caller.Check(lookUpActions, rights.Topic(req.GetTopic()))
	if err != nil {
		return nil, err
	}
	if req.MaxBytes, err = r.awaitRoom(ctx); err != nil {
		return nil, err
	}
	resp, err := r.unchecked.GetByKey(ctx, req)
	if err != nil {
		return nil, err
	}
	return resp, r.admit(ctx, lookUpActions, req.GetTopic(), resp.GetMessages()...)
}

func (r callerReader) getByOffset(ctx context.Context, offset int64) (*client.StoredMessage, error) {
	if _, err := r.awaitRoom(ctx); err != nil {
		return nil, err
	}
	m, err := r.unchecked.GetByOffset(ctx, offset)
	if err != nil {
		return nil, err
	}
	topic := m.GetMessage().GetTopic()
	if err := r.caller.CheckFound(lookUpActions, rights.Topic(topic), "the topic of the record"); err != nil {
		return nil, err
	}
	if err := r.admit(ctx, lookUpActions, topic, m); err != nil {
		return nil, err
	}
	return m, nil
}

// awaitRoom waits for the caller's quota, and returns a read's max_bytes. A caller that is still over its quota gets a
// single message, as at a storage.
func (r callerReader) awaitRoom(ctx context.Context) (int32, error) {
	room, err := r.caller.AwaitReceive(ctx, authz.Patience(ctx))
	if room >= defaultReadBytes {
		return 0, err
	}
	return int32(max(room, 1)), err
}

// admit checks messages that were read from a topic, and counts them against the quota. A right on a topic of copies
// or of waiting messages must not show the messages of a denied topic.
func (r callerReader) admit(ctx context.Context, anyOf rights.Action, topic string, all ...*client.StoredMessage) error {
	bytes := 0
	for _, m := range all {
		if bytes += int(m.GetSize()); r.caller.Unrestricted() {
			continue
		}
		described := describeForRights(topic, m)
		if record.IsLight(topic) { // A light queue's message does not name its own topic, but its record does.
			own, err := r.unchecked.GetByOffset(ctx, m.GetOffset())
			if err != nil {
				return err
			}
			described.Origins[0] = own.GetMessage().GetTopic()
		}
		if err := r.caller.CheckRead(anyOf, described, "the topic of the message"); err != nil {
			return err
		}
	}
	r.caller.Received(bytes)
	return nil
}

func describeForRights(topic string, stored *client.StoredMessage) rights.Message {
	m := Message{StoredMessage: stored}
	if rocketmq.IsInternalTopic(topic) {
		topic = cmp.Or(m.property("REAL_TOPIC"), topic)
	}
	return rights.MessageOf(topic, m.property)
}

// peek returns a dead letter for a check, and not for the caller. It returns nil if the queue no longer has it.
func (dq *deadQueue) peek(ctx context.Context, offset int64) (m *client.StoredMessage, _ error) {
	resp, err := ask(ctx, dq, storagev1.MessageServiceClient.Get,
		&client.GetRequest{Topic: dq.topic(), QueueId: dq.GetQueueId(), QueueOffset: offset, MaxMessages: 1})
	if found := resp.GetMessages(); len(found) > 0 && found[0].GetQueueOffset() == offset {
		m = found[0]
	}
	return m, err
}

// showsID reports whether the storage's GetHeads would show a dead letter's id to the caller.
func (dq *deadQueue) showsID(ctx context.Context, offset int64) (bool, error) {
	caller := dq.reader.caller
	if caller.MayWatch() {
		return true, nil
	}
	m, err := dq.peek(ctx, offset)
	return m != nil && caller.May(authz.See, rights.Topic(dq.topic())) &&
		caller.MayRead(lookUpActions, describeForRights(dq.topic(), m)), err
}

// resendRefusal returns why the caller may not resend a dead letter, in the coordinator's words, or "" if it may.
func (dq *deadQueue) resendRefusal(ctx context.Context, offset int64) (string, error) {
	if dq.reader.caller.MayWatch() {
		return "", nil
	}
	m, err := dq.peek(ctx, offset)
	switch origin := dq.letter(m).Origin(); {
	case errdefs.ClassOf(err) == errdefs.DataLoss:
		return "its record is damaged: " + err.Error(), nil
	case err != nil:
		return "", err
	case m == nil:
		return "the topic " + dq.topic() + " no longer has it", nil
	case origin == "":
		return "it does not name the topic that it is from", nil
	case !dq.reader.caller.May(authz.See, rights.Topic(origin)):
		return "it is from a topic on which the account has no right", nil
	}
	return "", nil
}

// otherReader matches the only refusal of a coordinator that names another consumer group.
var otherReader = regexp.MustCompile(`^the group (\S+)( reads .*)`)

// concealOtherReader removes the name of a consumer group that the caller may not see from a refusal.
func concealOtherReader(caller *authz.Caller, r *configsyncv1.ResendResult) {
	if parts := otherReader.FindStringSubmatch(r.GetReason()); parts != nil && !caller.May(authz.See, rights.Group(parts[1])) {
		r.Reason = "another group" + parts[2]
	}
}
