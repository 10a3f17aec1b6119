// Package epochs defines a log's history: the epochs that wrote it. The storage, config sync and the archive all use
// it.
//
// An epoch is the period of one master. It has a number, a random id, and the offset at which it began:
//
//	history (1, 0, #a)          (2, 700, #b)     (4, 900, #c)
//	log     |---- epoch 1 ------|--- epoch 2 ----|-- epoch 4 --- end
//	        0                   700              900
//
// Two rules say where logs diverge. [Divergence] is for storages, which know the complete histories and the ends of
// both logs. [History.SharedPrefixEnd] is for config sync, which knows only the newest epochs of another log, or only
// the number of one.
//
// The numbers of epochs are divided into generations. A broker group begins a new generation whenever its master moves
// between its nodes and its standby. Whatever is ordered by epochs, such as logs, tables and accounts, then prefers the
// new site, however many elections the old site holds by itself. The storage saves to which site a generation belongs.
//
// The id of a log's first epoch records whether the broker group has had shared routes from its beginning. The classic
// clients of an older group may be able to reach only the proxy that they were given, so routes must not name another
// one, unless the key classic.routes says so. Every release saves and replicates that id as it is, and an empty node
// takes it from its master. A restored folder has no epochs, so a file carries the fact to its first one.
//
// What this package does not do: it chooses no master and begins no epoch. It has no format either, as each file and
// object that contains a history has its own codec.
package epochs
