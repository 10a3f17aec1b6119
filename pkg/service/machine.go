package service

import (
	"net/netip"
	"time"

	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// Machine is what a running service sees of its machine. A service opens its sockets and its folder only through it.
// The configuration, certificates, the audit log and telemetry do not go through it.
type Machine struct {
	// Network has the sockets, and the other services of the process.
	Network *network.Network
	// FS has the folders, and the cluster key.
	FS vfs.FS
	// BootID names this run of the machine and of the disk that dir is on, as vfs.Run does.
	BootID func(dir string) string
	// Started is when the process began. Other nodes recognise a restart by it.
	Started time.Time
	// Addresses returns the machine's IP addresses, each with the prefix length of its network; nil: they are unknown.
	Addresses func() []netip.Prefix
}

// ThisMachine returns the real machine, for a process that begins now.
func ThisMachine() Machine {
	return Machine{FS: vfs.OS(), BootID: vfs.Run, Started: time.Now(), Addresses: network.InterfaceAddresses}
}
