// Package judge keeps the history of a run, and says where it breaks what the manual promises.
//
// All harnesses share three rules. Fate says whether a message is lost, skipped, repeated, early or forbidden. Lane
// judges the order of a key, and Cursor the positions that the reader of a queue gets. The facts for these rules come
// in several forms, as harnesses can observe different things:
//
//	Journal    the lines that RocketMQ's real clients write; an Inventory adds what the queues have
//	Image      the queues of a node, beside the answers to numbered puts
//	History    all that happens in a simulated cluster
//
// # The history of a simulation
//
// Applications note their sends and deliveries, an operator notes changes, and a monitor notes the state of each
// broker group about once a second. Whoever plays the faults shows it the logs on the disks, and notes which node has
// prevailed with its own log and which copies were destroyed. Only the records that this has taken may be lost.
// Where the history leaves it open whether a promise held, it did.
//
// A message that retention has removed counts as stored. If it was not consumed, the cluster must have counted it as
// removed, and its classic consumer must not have passed it while it was there. With an archive, only a recorded gap and
// the end of a topic's retention remove a message, unless it is of a lite topic.
//
// A lite topic may expire with unconsumed messages if its group has neither an offset nor a subscription there. The
// members of lite groups note their applications' wishes, their calls, their notices and the answers to their receives.
//
// What this package does not do: it calls no node, and waits for nothing.
package judge
