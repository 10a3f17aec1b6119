// Package app runs the storage, config sync and the proxy in one process. It derives their configurations from a few
// keys, and has no logic of its own beyond that.
package app
