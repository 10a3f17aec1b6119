// Package suspend lets calls wait without goroutines, whose stacks would be half of what waiting calls cost.
//
// Detacher takes a suspended stream off gRPC's goroutine, for which it relies on how gRPC works inside. Queue resumes
// woken calls a few at a time.
//
// What this package does not do: it does not decide when a call waits or wakes, and it does not count the memory of
// waiting calls. Package core has the budget for that memory.
package suspend
