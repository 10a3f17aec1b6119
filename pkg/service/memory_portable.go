//go:build !linux || portable

package service

// machineMemory assumes a small laptop, as the services are only for development there.
func machineMemory() int64 { return 8 << 30 }
