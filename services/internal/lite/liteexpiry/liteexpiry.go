package liteexpiry

import (
	"bytes"
	"iter"

	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// Topic has the expiry records in its queue 0.
const Topic = rocketmq.SystemPrefix + "TANDEM_LITE_EXPIRY"

// MaxQueues bounds the queues in one call of ExpireLiteQueues.
const MaxQueues = 4096

// AppendQueueName adds the name of a queue to the body of a record.
func AppendQueueName(body []byte, queue string) []byte { return append(append(body, queue...), '\n') }

// QueueNames returns the names of the queues in the body of a record. They point into the body.
func QueueNames(body []byte) iter.Seq[[]byte] {
	return bytes.FieldsFuncSeq(body, func(r rune) bool { return r == '\n' })
}
