// Package waiting makes delayed, recalled and transactional messages for a harness, and checks what became of them.
//
// A Book numbers each message and notes what its producer was promised: that it is delivered, that it is not, or
// nothing, where a call got no confirmation. Package judge holds what a reader saw against that. How late a message may
// be, and when a delayed one may be repeated, is for the harness to say.
package waiting
