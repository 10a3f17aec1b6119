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

// Append adds the name of a queue to the body of a record.
func Append(body []byte, queue string) []byte { return append(append(body, queue...), '\n') }

// Names returns the names of the queues in the body of a record. They point into the body.
func Names(body []byte) iter.Seq[[]byte] {
	return bytes.FieldsFuncSeq(body, func(r rune) bool { return r == '\n' })
}
