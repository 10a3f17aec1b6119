// Package check finds damage in a log and its queues, keeps the list of known damage ([DamageList]), and notices a
// removed folder ([FolderWatch]). It changes no file.
//
//	package offline: a store that is stopped ──┐
//	Scrubber: a log in use, at a bounded rate ─┴─▶ WalkRecords ─▶ Finding, Finding, ... Result
//
//	  record ─▶ record ─▶ ? ─▶ record      the next valid record is searched for; what lies between is damage
//	    │         │             │
//	  unit k    unit k+1      unit k+3     each record is compared with the unit with its queue offset, and
//	                 unit k+2 ─▶ ?         a unit without a record is looked up in the log
//
// A record is valid if its lengths agree, its checksums are right, and its PHYSICALOFFSET is its log offset. Other
// bytes are damage if a valid record follows them, or if the log is known to be longer. Otherwise they are a torn
// write, which the next start truncates.
//
// The records of a topic that was deleted and made again need no units: the queue holds the later ones.
//
// Memory is bounded by the longest record and by some KB a queue. What the page cache holds is not read from the disk again.
//
// What this package does not do: it checks neither the key index nor ConsumeQueueExt. In a record without `__CRC32#`,
// only a comparison with a replica finds a flipped bit outside of the body, lengths, magic and offset.
package check
