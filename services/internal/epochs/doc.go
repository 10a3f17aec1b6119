// Package epochs defines the list of the epochs that wrote a log. The storage, config sync and the archive all use it.
//
// An epoch is the period of one master. It has a number, a random id, and the offset at which it began:
//
//	list    (1, 0, #a)          (2, 700, #b)     (4, 900, #c)
//	log     |---- epoch 1 ------|--- epoch 2 ----|-- epoch 4 --- end
//	        0                   700              900
//
// Two rules say where logs part. [Part] is for storages, which know the complete lists and the ends of both logs.
// [List.Shared] is for config sync, which knows only the newest epochs of another log, or only the number of one.
//
// What this package does not do: it chooses no master and begins no epoch. It has no format either, as each file and
// object that contains a list has its own codec.
package epochs
