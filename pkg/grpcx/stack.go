package grpcx

import "runtime"

// GrowStack gives a new goroutine a stack on which a call fits. Left to itself the stack doubles several times deep
// inside the call, and each time the runtime adjusts every frame on it.
func GrowStack() { largeFrame(false) }

// largeFrame needs its room whether or not it uses it.
//
//go:noinline
func largeFrame(use bool) {
	if use {
		var room [12 << 10]byte
		runtime.KeepAlive(&room)
	}
}
