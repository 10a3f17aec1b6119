// Package cluster runs one broker group as processes on loopback, for harnesses that need no faults of the network.
//
//	Start    storages, each with its config sync node; three or more have ha.failover
//	Add      one more service, such as a proxy
//	Main     the frame of a harness: a temporary folder, a table of what was found, the exit code
package cluster
