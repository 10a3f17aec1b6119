// Package loglevel chooses the log level for a failure that is normal during starts, restarts and planned changes, such
// as a missing master. Such a failure is a warning only once it has lasted.
//
// What this package does not do: it has no timer, so its caller reports each failed attempt.
package loglevel
