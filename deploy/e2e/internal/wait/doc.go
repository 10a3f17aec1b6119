// Package wait is how all harnesses wait for a state of what they run: they ask again and again, up to a limit.
package wait
