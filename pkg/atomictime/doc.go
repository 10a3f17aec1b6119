// Package atomictime has a time that goroutines share without a lock. Unlike a number of nanoseconds since 1970, it keeps
// the reading of the monotonic clock, so a step of the wall clock does not change the time that has passed since.
//
// What this package does not do: after such a step, its times are not fit to be shown or saved.
package atomictime
