// Package operation has what tandemctl's commands and its console share when they change a cluster: how times,
// permissions, priorities, lite topics, kinds of events and the target of a reset are written.
//
// What this package does not do: it makes no change itself. That is the job of package admin.
package operation
