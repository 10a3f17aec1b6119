package route

import (
	"strings"
	"sync"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// reasonNoWitness is what a storage reports of a witness that does not respond.
const reasonNoWitness = "NO_WITNESS"

// contact is what the last poll of a storage has found.
type contact struct {
	// silent says that nothing has come back, so the storage may run on the other side of a partition.
	silent bool
	// lacksWitness says that the storage has answered, and that its witness does not respond.
	lacksWitness bool
}

// contacts has the contact with each storage of a broker group. The zero value is empty.
type contacts struct {
	mu     sync.Mutex
	byAddr map[string]contact
}

func (cs *contacts) note(addr string, st *client.NodeStatus, err error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.byAddr == nil {
		cs.byAddr = map[string]contact{}
	}
	cs.byAddr[addr] = contact{isSilence(err), st.GetFailover().GetWitness().GetReason() == reasonNoWitness}
}

// isSilence is false for an error that shows a process to be down.
func isSilence(err error) bool {
	if errdefs.ReasonOf(err) == client.ErrUnreachable.Reason {
		return !strings.Contains(err.Error(), "connection refused") && !strings.Contains(err.Error(), "no such host")
	}
	return err != nil && errdefs.ClassOf(err) == errdefs.DeadlineExceeded
}

// mostAreSilent reports whether so many of the group's members are silent that they could have a master by themselves.
func (cs *contacts) mostAreSilent(storages int) bool {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	silent, witnesses := 0, 0
	for _, c := range cs.byAddr {
		if c.silent {
			silent++
		}
		if c.lacksWitness {
			witnesses = 1
		}
	}
	return 2*(silent+witnesses) > storages+witnesses
}
