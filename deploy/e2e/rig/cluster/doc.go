// Package cluster launches Tandem's programs as processes on loopback, for all harnesses.
//
//	Launcher   owns the ports, processes, links, disks and connections of one scene, until Close
//	Node       a node of a broker group: separate services, or one broker on the same folder and ports
//	Cluster    the nodes of a broker group, and its clients; Start gives the usual one
//	Witness    the third voter of pairs, as a process of its own
//	Security   rights and TLS of all nodes; the harness itself calls as root
//	Ledger     the three members of a ledger
//
// Settings are key=value, as for -set; of two with the same key the later one holds.
package cluster
