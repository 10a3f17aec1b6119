package clonecheck

import (
	"cmp"
	"fmt"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// Caller is a process that calls as a node.
type Caller struct {
	NodeID    int64
	Address   string // where the node is to answer
	ProcessID uint64 // It is 0 for a caller that is not to be checked.
	SourceIP  string // the IP address that the call came from
	// AddressUnlisted says that only the caller itself names the address, which may therefore lead anywhere.
	AddressUnlisted bool
}

// Verdict says whether a caller is the node that it claims to be.
type Verdict uint8

// The verdicts. A caller is trusted if it is Unchecked or Listed.
const (
	// Unchecked says that there is no way to tell.
	Unchecked Verdict = iota
	// Listed says that the caller is the last process that has answered at the address.
	Listed
	// Absent says that no process has answered as that node at the address since the caller's first call. Another node
	// answers there while a DNS name is outdated.
	Absent
	// Duplicate says that another process has answered there as that node since then.
	Duplicate
)

// LogicalTime orders the first calls of processes, and the probes of addresses. Zero stands for never.
type LogicalTime uint64

// probeAnswer is the last answer from an address.
type probeAnswer struct {
	probeSeq  LogicalTime
	nodeID    int64
	processID uint64
}

// judge compares a caller with the last answer from its address. An address that has never answered may lie behind a
// firewall that lets calls pass in one direction only. That excuses its caller, unless mustAnswer says that the group
// could not work behind such a firewall anyway.
func judge(c Caller, firstCall LogicalTime, last probeAnswer, mustAnswer bool) Verdict {
	switch {
	case c.ProcessID == 0:
		return Unchecked
	case last.processID == c.ProcessID:
		return Listed
	case last.probeSeq > firstCall && last.nodeID == c.NodeID:
		return Duplicate
	case !c.AddressUnlisted && (mustAnswer || last.probeSeq != 0):
		return Absent
	}
	return Unchecked
}

// Refusal returns why a caller with this verdict is not trusted, or nil if it is.
func (v Verdict) Refusal(c Caller) *errdefs.Error {
	switch v {
	case Absent:
		return errdefs.New(errdefs.Unavailable, epoch.ReasonNotAtAddress, "the caller does not answer at its address").
			WithRemedy("%s does not answer at %s, so it confirms nothing and cannot be elected. Let the other nodes "+
				"reach it there (check DNS and firewalls), or stop it if it runs on a copy of that machine",
				c.describe(), c.Address)
	case Duplicate:
		return errdefs.New(errdefs.FailedPrecondition, epoch.ReasonSameNode, "another process is the caller's node").
			WithRemedy("%s is not the one that answers at %s, and may run on a copy of that machine. Stop it, or give "+
				"it an empty folder, a brokerId and addresses of its own", c.describe(), c.Address)
	default:
		return nil
	}
}

func (c Caller) describe() string {
	return fmt.Sprintf("the process that calls as brokerId %d from %s", c.NodeID, cmp.Or(c.SourceIP, "an unknown address"))
}
