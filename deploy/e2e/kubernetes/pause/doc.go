// Command pause holds the namespaces of a pod until it is stopped. The cluster of cluster.sh cannot pull the usual one.
package main
