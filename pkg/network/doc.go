// Package network is how one process reaches services: through sockets, or by Go calls where a service runs in the
// same process.
//
// A nil *Network is the network of the running program, with the sockets of the system. New makes another one, so
// that several nodes can run in one program and still reach each other only through the sockets that they are given.
//
// Each dial of a host name looks it up, and the lookup outlives the dial. An answer within 50 ms wins, even if it says
// that the name does not exist. Otherwise the name's last addresses are tried. If these are more than 10 s old and take
// no connection, the error is a *net.DNSError and not a refusal, because the host may have moved.
//
// What this package does not do: it wraps no connection, so one of the system stays a *net.TCPConn. It saves no
// address on disk.
package network
