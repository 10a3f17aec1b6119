// Package cgroup limits the CPU, the memory or the disk rates of processes, as a container or a cloud volume does.
//
// It needs root and version 1 of cgroups. Each group lies below the caller's own, whose limits therefore still hold.
package cgroup
