// Package pulls serves the pulls of classic consumers, and keeps each connection's position in each queue. Package
// position has the rules for a position; a cursor gives it the events, and makes the calls that it asks for.
//
//	pull.go, checks.go, answer.go                the steps of a pull
//	read.go, filter.go, shared_read.go           reading, alone or once for several pulls
//	park.go, queue_ends.go                       long polling without a goroutine
//	memory.go                                    the memory for its answer
//	turn.go, worker.go, shares.go                when a pull may read, and when it gets a worker
//	cursor.go, cursor_query.go, progress.go      positions, also those at other proxies
//	offsets.go, commits.go                       the requests about offsets, and commits in batches
//
// # The states of a pull
//
// A pull advances in steps, and belongs to one goroutine at a time. Conn.Start takes the first step, and pull.takeStep
// each later one. The error that ends a step chooses the next state, in pull.endStep and Conn.parkOrHandOff.
//
//	state       who has the pull       what happens                              next state
//	---------   --------------------   ---------------------------------------   ----------
//	quick       the reader, or the     it has a result, or fails                 answered
//	            goroutine of a round   errParked: there is nothing to read       parked
//	            (mustNotBlock)         errMustWait: the step would block         waiting
//	                                   errSharesRead: it has joined a read       sharing
//	                                   errMustUnpack: its records have gzip      blocking
//	                                   errLacksMemory: it has claimed memory     parked
//	waiting     its workerShare        a worker is free, which may be at once    blocking
//	                                   there is no memory for waiting            answered
//	blocking    a worker               it has a result, or fails                 answered
//	                                   errParked: no messages, quota or memory   parked
//	                                   errMustWait: the tables do not answer     waiting
//	parked      nobody                 it is woken, or was during its last step  woken
//	woken       wokenPulls, or the     its round begins                          quick
//	            watcher of its queue
//	sharing     its sharedRead         the read has ended                        quick
//	answered    nobody
//
// A parked pull is woken by its timer, by a new end of its queue, by the grant of its claim, and by Conn.WakePulls. That
// is called after a change of the client's group, position or rights, and when the connection or the proxy ends.
// pull.wakeState settles the race between a step that parks and a wakeup, so that exactly one of them resumes it.
//
// The memory of the frame is given back after the first step. A pull that was parked, or has queued for a worker,
// counts in the budget of parked pulls until it is answered. The resources of a read (readState) end with their step,
// unless that ends with errSharesRead or errMustUnpack.
//
// # Locks
//
// A goroutine that holds one of these locks takes only those that come later:
//
//  1. offsetCommitter.flushLock, held during a flush
//  2. cursor.checkLock, held during a check of the position
//  3. groups.Service.mu, under which WakePulls is called
//  4. Conn.mu, for the cursors, the lookups and the waiting pulls of a connection; dividedBudget.mu; or clients.Service.mu
//  5. transport.Conn.mu
//  6. the lock of overload.Answers
//  7. the pool of workers, or wokenPulls
//
// Only the first two are held during calls to nodes. No lock is taken under cursor.mu, queueEnds.mu,
// offsetCommitter.mu or closedConnProgress.mu.
//
// What this package does not do: it does not know who belongs to a group, which it asks package groups.
package pulls
