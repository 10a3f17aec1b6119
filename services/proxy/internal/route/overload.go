package route

import (
	"context"
	"sync/atomic"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/atomictime"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/internal/datapath/admission"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
)

// Bottleneck is the part of a broker group that limits its sends.
type Bottleneck int32

// Values of Bottleneck.
const (
	// MasterBottleneck is what remains if the master names nothing else: its processor, or the way to it.
	MasterBottleneck Bottleneck = iota
	LinkBottleneck
	DiskBottleneck
	BottleneckCount
)

// refusals counts the sends that were refused for a broker group.
type refusals struct {
	bottleneck atomic.Int32 // is a Bottleneck, by the last status of the master.
	refused    [BottleneckCount]atomic.Int64
	// refusedAt is the time of the last refusal, and refusedFor its Bottleneck.
	refusedAt  atomictime.Time
	refusedFor atomic.Int32
}

// observe takes the status of one of the group's storages.
func (o *refusals) observe(st *client.NodeStatus) {
	if !st.GetOpen() {
		return
	}
	found := MasterBottleneck
	switch st.GetBottleneck() {
	case storagev1.Bottleneck_BOTTLENECK_SLAVES:
		found = LinkBottleneck
	case storagev1.Bottleneck_BOTTLENECK_DISK:
		found = DiskBottleneck
	case storagev1.Bottleneck_BOTTLENECK_UNSPECIFIED:
	}
	o.bottleneck.Store(int32(found))
}

func (o *refusals) count() {
	bottleneck := o.bottleneck.Load()
	o.refused[bottleneck].Add(1)
	o.refusedFor.Store(bottleneck)
	o.refusedAt.Store(time.Now())
}

// RefuseSend counts a send that the broker group has no time for, and returns the error for its client.
func (b *Broker) RefuseSend(work int64) error {
	b.Appender.Admission.Refused(work)
	b.refusals.count()
	return grpcx.ErrOverloaded
}

// RefusedSends returns how many sends were refused while the group had a bottleneck.
func (b *Broker) RefusedSends(by Bottleneck) int64 { return b.refusals.refused[by].Load() }

// LastRefusal returns when and why a send was last refused for the broker group.
func (b *Broker) LastRefusal() (time.Time, Bottleneck) {
	return b.refusals.refusedAt.Load(), Bottleneck(b.refusals.refusedFor.Load())
}

// admit refuses a batch for which the broker group has no time, unless an earlier try may be stored.
func (b *Broker) admit(ctx context.Context, batch *Batch) error {
	deadline, bounded := ctx.Deadline()
	if !batch.NeedsAdmission || !bounded || !b.Appender.Admission.IsCongested() || batch.MayBeStored() {
		return nil
	}
	size := 0
	for i := range batch.Messages {
		size += len(batch.Messages[i].Body)
	}
	r := admission.Request{Sender: batch.Sender, Work: produce.WorkOf(size), TimeLeft: time.Until(deadline)}
	if b.Appender.Admission.Judge(r) == admission.Refuse {
		return b.RefuseSend(r.Work)
	}
	return nil
}

// isOverload reports whether a put was refused unstored, because its broker group has no time for it.
func isOverload(err error) bool {
	return err != nil && errdefs.ReasonOf(err) == grpcx.ErrOverloaded.Reason
}

// refusedByMaster counts the master's refusal of a batch, and returns the error for its client.
func (b *Broker) refusedByMaster(batch *Batch) error {
	b.refusals.count()
	if batch.MayBeStored() {
		return client.ErrOutcomeUnknown.WithMsg("the broker group %s is overloaded; an earlier try may be stored", b.Name)
	}
	return grpcx.ErrOverloaded
}
