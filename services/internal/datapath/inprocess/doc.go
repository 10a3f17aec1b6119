// Package inprocess lets the services of one process, as in `broker`, call each other without gRPC. A storage or a
// config sync node registers itself under its address, and its callers look that address up for each call.
//
// What this package does not do: it does not decide which node serves, and it checks no rights.
package inprocess
