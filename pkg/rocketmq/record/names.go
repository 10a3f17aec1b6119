package record

import "strings"

// Magic numbers of the three kinds of records.
const (
	MagicV1    uint32 = 0xDAA320A7 // topic length in one byte
	MagicV2    uint32 = 0xDAA320AB // topic length in two bytes; RocketMQ 5.1.0 and later
	MagicBlank uint32 = 0xCBD43194 // the rest of a file that the next record did not fit into
)

// Bits of SysFlag (RocketMQ: MessageSysFlag).
const (
	SysFlagCompressed  int32 = 0x1
	SysFlagBornHostV6  int32 = 0x10
	SysFlagStoreHostV6 int32 = 0x20
	SysFlagInnerBatch  int32 = 0x80

	TransactionNone     int32 = 0x0
	TransactionPrepared int32 = 0x4
	TransactionCommit   int32 = 0x8
	TransactionRollback int32 = 0xC
	TransactionMask     int32 = 0xC

	sysFlagHostV6 = SysFlagBornHostV6 | SysFlagStoreHostV6
)

// Transaction returns the transaction bits of a system flag: one of the Transaction constants.
func Transaction(sysFlag int32) int32 { return sysFlag & TransactionMask }

// Queued reports whether a record with this system flag has a unit in its queue and takes a queue offset. Prepared and
// rollback records have none.
func Queued(sysFlag int32) bool {
	t := Transaction(sysFlag)
	return t == TransactionNone || t == TransactionCommit
}

// Property names (RocketMQ: MessageConst).
const (
	PropertyKeys                  = "KEYS" // separated by one space
	PropertyTags                  = "TAGS"
	PropertyWait                  = "WAIT" // "false": do not wait for flush and slaves
	PropertyDelay                 = "DELAY"
	PropertyTransactionMessage    = "TRAN_MSG"
	PropertyUniqueKey             = "UNIQ_KEY"
	PropertyInnerMultiDispatch    = "INNER_MULTI_DISPATCH"
	PropertyInnerMultiQueueOffset = "INNER_MULTI_QUEUE_OFFSET"
	PropertyTimerDelaySec         = "TIMER_DELAY_SEC"
	PropertyTimerDelayMs          = "TIMER_DELAY_MS"
	PropertyTimerDeliverMs        = "TIMER_DELIVER_MS"
	PropertyCRC32                 = "__CRC32#"
	PropertyTraceParent           = "traceparent" // W3C trace context; Tandem's, opaque to RocketMQ
)

// PropertyConsumed is set by a classic client on each message that it has pulled.
const PropertyConsumed = "MAX_OFFSET"

// SteersPut reports whether a property would make a storage hold the copy of a message back once more, put it into
// other queues, or confirm it early.
func SteersPut(name string) bool {
	return name == PropertyDelay || name == PropertyTransactionMessage || name == PropertyWait ||
		strings.HasPrefix(name, "TIMER_") || strings.HasPrefix(name, "REAL_") || strings.HasPrefix(name, "INNER_MULTI_")
}
