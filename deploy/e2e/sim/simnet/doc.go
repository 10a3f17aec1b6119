// Package simnet is TCP in memory, for hosts in one testing/synctest bubble.
//
// Bytes arrive in order, after a fraction of a millisecond. A link is one direction between two hosts. While it is cut
// it holds bytes back and loses none, as TCP sends them again. The end of a process closes its connections. A loss of
// power closes them in silence: their peers get a reset only when the host is back.
//
// A Path gives two hosts a round trip, which a dial takes too, and a rate. Their connections share the rate and a
// buffer, and take turns when that is full. With a window, a Write also waits for a reader that lags behind.
//
// Addresses are from 192.0.2.0/24, the range for documentation. None is ever given to the kernel.
//
// What this package does not do: a read opens the window at once, without a round trip. It resolves no names. A
// connection does not time out by itself, and takes one Read at a time.
package simnet
