// Package must ends a scene at its first failure, as t.Fatal ends a test, so that a scene reads as a list of steps.
//
// A failure is a panic. Try turns it into an error that names the lines which led to it, and rig.Play calls
// Try. A goroutine needs a Try of its own, or else its failure crashes the harness. A function whose caller goes on
// after a failure, such as a put under a fault, returns an error as usual.
package must
