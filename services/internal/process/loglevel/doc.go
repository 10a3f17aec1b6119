// Package loglevel chooses the level at which a failure is logged that starts, restarts and planned changes bring too,
// such as a missing master. Such a failure is a warning only once it has lasted.
//
// What this package does not do: it has no timer, so its caller reports each failed attempt.
package loglevel
