package route

import (
	"context"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// Operators close a whole broker group with mqadmin's wipeWritePerm, or with RocketMQ's setting brokerPermission. Both
// are saved in one mark in the topic table, rocketmq.TopicWiped, so that all proxies and the next master know them:
//
//   - Its perm is 0 if routes lead no producer to the broker group, for either reason, and else permInherit.
//   - Its sysFlag has the bits for writing and reading that brokerPermission lacks, shifted right by one.

const (
	permInherit   = 1
	permReadWrite = permRead | permWrite
)

// ErrClosed says that the brokerPermission of a broker group forbids a request.
var ErrClosed = errdefs.New(errdefs.PermissionDenied, "NO_PERMISSION", "brokerPermission forbids the request").
	WithRemedy("permit it: `mqadmin updateBrokerConfig -b ADDRESS -k brokerPermission -v 6`")

// closure is what the mark says. The zero value is an open broker group.
type closure struct {
	wiped  bool  // routes show no permission to write
	denied int32 // permWrite and permRead, as far as brokerPermission lacks them
}

func closureOf(mark *config.Topic) closure {
	if mark == nil || mark.GetPerm()&permReadWrite != 0 { // an application's topic of that name is no mark
		return closure{}
	}
	return closure{wiped: config.Wipes(mark), denied: mark.GetSysFlag() << 1}
}

// forTopic returns the part of a closure that holds for a topic. Retries and dead letters are always stored.
func (c closure) forTopic(name string) closure {
	if ofGroup(name) {
		return closure{denied: c.denied & permRead}
	}
	return c
}

// closure returns how the broker group is closed, as far as that is known.
func (b *Broker) closure(ctx context.Context, f freshness) closure {
	mark, _ := b.topics.get(ctx, rocketmq.TopicWiped, f)
	return closureOf(mark)
}

func (b *Broker) saveClosure(ctx context.Context, c closure) (err error) {
	mark := &config.Topic{
		Name: rocketmq.TopicWiped, ReadQueues: 1, WriteQueues: 1, Perm: new(int32(permInherit)), SysFlag: c.denied >> 1,
	}
	if c.wiped {
		mark.Perm = new(int32(0))
	}
	if c == (closure{}) {
		err = b.tables.Topics().Delete(ctx, rocketmq.TopicWiped, config.Condition{})
	} else {
		fields := []string{"read_queues", "write_queues", "perm", "sys_flag"}
		_, err = b.tables.Topics().Update(ctx, mark, fields, true, config.Condition{})
	}
	if err != nil && errdefs.ClassOf(err) != errdefs.NotFound {
		return err
	}
	b.closure(ctx, certain) // so that the next request knows
	return nil
}

// Wipe takes the permission to write from the group's queues in the routes of all proxies. As in RocketMQ its topics
// stay as they are, so it still stores what is sent to it.
func (b *Broker) Wipe(ctx context.Context) error {
	return b.saveClosure(ctx, closure{wiped: true, denied: b.closure(ctx, certain).denied})
}

// Unwipe takes Wipe back, and also lets brokerPermission permit writing again.
func (b *Broker) Unwipe(ctx context.Context) error {
	return b.saveClosure(ctx, closure{denied: b.closure(ctx, certain).denied & permRead})
}

// SetPermission sets brokerPermission. As in RocketMQ, that also ends an earlier Wipe.
func (b *Broker) SetPermission(ctx context.Context, perm int32) error {
	return b.saveClosure(ctx, closure{wiped: perm&permWrite == 0, denied: permReadWrite &^ perm})
}

// Permission returns the current brokerPermission.
func (b *Broker) Permission(ctx context.Context) int32 {
	return permReadWrite &^ b.closure(ctx, certain).denied
}

// RefusesReads reports whether brokerPermission has forbidden reading a moment ago.
func (b *Broker) RefusesReads(ctx context.Context) bool {
	return b.closure(ctx, recent).denied&permRead != 0
}

// Perm returns the topic's perm without what brokerPermission forbids.
func (s Share) Perm() int32 { return s.Config.GetPerm() &^ s.denied }

// RefusesSends reports whether brokerPermission forbids sends to the share. RocketMQ refuses them only for a topic with
// `order`; other producers go on until they have the new route.
func (s Share) RefusesSends() bool { return s.denied&permWrite != 0 && s.Config.GetOrder() }
