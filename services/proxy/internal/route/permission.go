package route

import (
	"context"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// Operators close a whole broker group with mqadmin's wipeWritePerm, or with RocketMQ's setting brokerPermission. Both
// are saved in one marker entry of the topic table, rocketmq.TopicWiped, so that all proxies and the next master know
// them:
//
//   - Its perm is 0 if routes lead no producer to the broker group, for either reason, and else permInherit.
//   - Its sysFlag has the bits for writing and reading that brokerPermission lacks, shifted right by one.

const (
	permInherit   = 1
	permReadWrite = permRead | permWrite
)

// ErrBrokerPermission says that the brokerPermission of a broker group forbids a request.
var ErrBrokerPermission = errdefs.New(errdefs.PermissionDenied, "NO_PERMISSION",
	"brokerPermission forbids the request").
	WithRemedy("permit it: `mqadmin updateBrokerConfig -b ADDRESS -k brokerPermission -v 6`")

// permRestriction is the permissions that an operator has taken from a broker group. The zero value restricts nothing.
type permRestriction struct {
	writeWiped bool  // Routes show no permission to write.
	deniedPerm int32 // It has the bits permWrite and permRead that brokerPermission lacks.
}

func restrictionOf(marker *config.Topic) permRestriction {
	if marker == nil || marker.GetPerm()&permReadWrite != 0 { // An application's topic of that name is no marker.
		return permRestriction{}
	}
	return permRestriction{writeWiped: config.Wipes(marker), deniedPerm: marker.GetSysFlag() << 1}
}

// forTopic returns the part of a restriction that holds for a topic. Retries and dead letters are always stored.
func (r permRestriction) forTopic(name string) permRestriction {
	if isRetryOrDLQ(name) {
		return permRestriction{deniedPerm: r.deniedPerm & permRead}
	}
	return r
}

// getRestriction returns which permissions the broker group has lost, as far as that is known.
func (b *Broker) getRestriction(ctx context.Context, f requiredFreshness) permRestriction {
	marker, _ := b.topicCache.get(ctx, rocketmq.TopicWiped, f)
	return restrictionOf(marker)
}

func (b *Broker) saveRestriction(ctx context.Context, r permRestriction) (err error) {
	marker := &config.Topic{
		Name: rocketmq.TopicWiped, ReadQueues: 1, WriteQueues: 1, Perm: new(int32(permInherit)), SysFlag: r.deniedPerm >> 1,
	}
	if r.writeWiped {
		marker.Perm = new(int32(0))
	}
	if r == (permRestriction{}) {
		err = b.configSync.Topics().Delete(ctx, rocketmq.TopicWiped, config.Condition{})
	} else {
		fields := []string{"read_queues", "write_queues", "perm", "sys_flag"}
		_, err = b.configSync.Topics().Update(ctx, marker, fields, true, config.Condition{})
	}
	if err != nil && errdefs.ClassOf(err) != errdefs.NotFound {
		return err
	}
	b.getRestriction(ctx, alwaysFresh) // This refreshes the cache for the next request.
	return nil
}

// WipeWritePerm takes the permission to write from the group's queues in the routes of all proxies. As in RocketMQ its
// topics stay as they are, so it still stores what is sent to it.
func (b *Broker) WipeWritePerm(ctx context.Context) error {
	return b.saveRestriction(ctx,
		permRestriction{writeWiped: true, deniedPerm: b.getRestriction(ctx, alwaysFresh).deniedPerm})
}

// AddWritePerm undoes WipeWritePerm, and also lets brokerPermission permit writing again.
func (b *Broker) AddWritePerm(ctx context.Context) error {
	return b.saveRestriction(ctx, permRestriction{deniedPerm: b.getRestriction(ctx, alwaysFresh).deniedPerm & permRead})
}

// SetPermission sets brokerPermission. As in RocketMQ, that also ends an earlier WipeWritePerm.
func (b *Broker) SetPermission(ctx context.Context, perm int32) error {
	return b.saveRestriction(ctx, permRestriction{writeWiped: perm&permWrite == 0, deniedPerm: permReadWrite &^ perm})
}

// Permission returns the current brokerPermission.
func (b *Broker) Permission(ctx context.Context) int32 {
	return permReadWrite &^ b.getRestriction(ctx, alwaysFresh).deniedPerm
}

// RefusesReads reports whether brokerPermission has forbidden reading a moment ago.
func (b *Broker) RefusesReads(ctx context.Context) bool {
	return b.getRestriction(ctx, recentlyCached).deniedPerm&permRead != 0
}

// Perm returns the topic's perm without what brokerPermission forbids.
func (s QueueData) Perm() int32 { return s.Config.GetPerm() &^ s.deniedPerm }

// RefusesSends reports whether brokerPermission forbids sends to these queues. RocketMQ refuses them only for a topic
// with `order`; other producers go on until they have the new route.
func (s QueueData) RefusesSends() bool { return s.deniedPerm&permWrite != 0 && s.Config.GetOrder() }
