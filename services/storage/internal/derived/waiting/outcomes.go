package waiting

import (
	"strconv"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// closeKind says how a record was closed.
type closeKind uint8

const (
	closedPlain       closeKind = iota // delivered, rolled back for good, or replaced
	closedMarked                       // committed, or recalled
	closedProvisional                  // rolled back by a check, or given up
	closedDuplicate                    // committed, and not delivered because it is a duplicate
)

// propOutcome qualifies an op record, by one of the values below. RocketMQ and older releases ignore it.
const (
	propOutcome        = "TANDEM_OUTCOME"
	outcomeProvisional = "PROVISIONAL"
	outcomeDuplicate   = "DUPLICATE"
)

// propTransactionID repeats the message id in checks and commit records, as in RocketMQ 5.
const propTransactionID = "__transactionId__"

// ProvisionalRollback returns the op record of a rollback that a later commit overrides.
func ProvisionalRollback(queueOffset, now int64) record.Draft {
	d := Op(queueOffset, now)
	d.Properties = record.AppendProperty(d.Properties, propOutcome, outcomeProvisional)
	return d
}

// IsProvisional reports whether ProvisionalRollback has made a draft.
func IsProvisional(d record.Draft) bool {
	value, _ := record.FindProperty(d.Properties, propOutcome)
	return d.Topic == rocketmq.TopicTransactionOp && string(value) == outcomeProvisional
}

// DroppedCommit returns the op record of a commit that delivers nothing, as a duplicate of its message was delivered.
func DroppedCommit(queueOffset, now int64) record.Draft {
	d := Op(queueOffset, now)
	d.Properties = record.AppendProperty(d.Properties, propOutcome, outcomeDuplicate)
	return d
}

// closeKindOf returns how an op record closes its half records.
func closeKindOf(op *record.View) closeKind {
	switch value, _ := op.Property(propOutcome); string(value) {
	case outcomeProvisional:
		return closedProvisional
	case outcomeDuplicate:
		return closedDuplicate
	}
	return closedPlain
}

// WithCheck returns the properties of a check, or of the commit that answers it, with the number of that check.
func WithCheck(props []byte, number int32) []byte {
	return withIfRoom(props, propChecks, strconv.Itoa(int(number)))
}

// commitProperties returns the properties of a half message as its consumers and its checkers see them.
func commitProperties(half []byte) []byte {
	props := without(half, rocketmq.PropertySender, rocketmq.PropertySerial)
	if id, ok := record.FindProperty(half, record.PropertyUniqueKey); ok {
		return withIfRoom(props, propTransactionID, string(id))
	}
	return props
}

// withIfRoom sets a property, unless a record could not hold the result.
func withIfRoom(props []byte, name, value string) []byte {
	if longer := record.AppendProperty(without(props, name), name, value); len(longer) <= record.MaxProperties {
		return longer
	}
	return props
}
