package app

import (
	"strings"
	"testing"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/receipt"
)

// resealed returns a receipt handle with a changed receipt, which no coordinator has sealed.
func (r *rig) resealed(handle string, change func(*receipt.Receipt)) string {
	parts := strings.Split(handle, "/")
	parsed, err := receipt.Parse(parts[1])
	r.must(err)
	change(&parsed)
	parts[1] = parsed.Handle(1)
	return strings.Join(parts, "/")
}

// expectOfEachCall makes each call that takes a receipt handle.
func (r *rig) expectOfEachCall(code v2.Code, handle string) {
	r.t.Helper()
	r.expect(code)(r.ack(handle))
	r.expect(code)(r.postpone(handle, 0))
	r.expect(code)(r.deadLetter(handle))
}

func TestHandlesFromBeforeAResetAreTakenAndFinishNothing(t *testing.T) {
	t.Parallel()
	for _, push := range []bool{true, false} {
		r := newRig(t, "")
		_, err := r.broker.Config.Topics().Create(r.ctx(),
			&config.Topic{Name: r.name.Name, ReadQueues: 1, WriteQueues: 1}, nil)
		r.must(err)
		r.send(r.message("x", nil))
		old := handleOf(r.take(1, &request{AutoRenew: push})[0])
		r.reset(0)
		r.expectOfEachCall(v2.Code_OK, old)
		r.take(1, &request{})
		r.expectOfEachCall(v2.Code_OK, old)
		r.expectNothing()
	}
}

func TestOnlyASimpleConsumerLearnsThatItsMessageWasHandedOutAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t, "FIFO")
	_, err := r.broker.Config.Groups().Create(r.ctx(), &config.Group{Name: r.name.Name, ConsumeMessageOrderly: true}, nil)
	r.must(err)
	r.send(r.message("x", &props{MessageGroup: new("g")}))
	push := handleOf(r.take(1, &request{AutoRenew: true})[0])
	r.expect(v2.Code_OK)(r.postpone(push, 0))
	simple := handleOf(r.take(1, &request{})[0])
	r.expectOfEachCall(v2.Code_OK, push)
	r.expectNothing()
	r.expect(v2.Code_OK)(r.postpone(simple, 0))
	r.take(1, &request{}) // so the message is unfinished
	r.expect(v2.Code_INVALID_RECEIPT_HANDLE)(r.ack(simple))
	r.expect(v2.Code_INVALID_RECEIPT_HANDLE)(r.postpone(simple, 0))
}

func TestHandlesOfALostLogAreTakenAndFinishNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	r.send(r.message("x", nil))
	lostEpoch := func(x *receipt.Receipt) { x.Epoch += 100 }
	push := handleOf(r.take(1, &request{AutoRenew: true})[0])
	r.expectOfEachCall(v2.Code_OK, r.resealed(push, lostEpoch))
	r.expectOfEachCall(v2.Code_OK, r.resealed(push, func(*receipt.Receipt) {})) // another log with the same epoch
	r.expectOfEachCall(v2.Code_OK, "retired-"+push)
	r.expectOfEachCall(v2.Code_INVALID_RECEIPT_HANDLE, r.resealed(push, func(x *receipt.Receipt) { x.Group = "other" }))
	r.expectNothing()
	r.expect(v2.Code_OK)(r.postpone(push, 0))
	simple := handleOf(r.take(1, &request{})[0])
	r.expect(v2.Code_OK)(r.ack(r.resealed(simple, lostEpoch)))
	r.expect(v2.Code_OK)(r.postpone(simple, 0))
	r.take(1, &request{})
}
