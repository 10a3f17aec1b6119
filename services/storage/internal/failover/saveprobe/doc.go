// Package saveprobe finds out whether a folder would take a small file. Voters write only during an election, so they
// would otherwise notice a read-only or missing folder when it is too late.
//
// A probe syncs nothing, so that it does not hold up the log on the same disk. It does not find a failing sync.
package saveprobe
