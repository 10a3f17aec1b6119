// Command quotas shows that an account which sends ten times its quota does not slow another down.
//
// A master, its slave and a proxy enforce rights. One account sends steadily and times each send. In every second
// phase a neighbour, in a process of its own, offers ten times its quota without waiting for answers. The run compares
// the 99th percentiles of the two kinds of phases, for gRPC and for the classic protocol, over -rounds pairs.
package main
