// Package network is how one process reaches services: through sockets, or by Go calls where a service runs in the
// same process.
//
// A nil *Network is the network of the running program, with the sockets of the system. New makes another one, so
// that several nodes can run in one program and still reach each other only through the sockets that they are given.
//
// What this package does not do: it wraps no connection, so one of the system stays a *net.TCPConn.
package network
