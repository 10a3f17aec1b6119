package follow

import (
	"context"
	"os"
	"slices"
	"sync"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

// maxNamed bounds the sources that the listed ones may add.
const maxNamed = 32

// sources are where documents come from, and what is known of each.
type sources struct {
	mu        sync.Mutex // guards all, and the fields of each source that change
	byAddress map[string]*source
	fileRead  os.FileInfo // rights.file when it was read last
	fileErr   error
	ofLeader  error
}

// source is one config sync node.
type source struct {
	address string
	ctx     context.Context //nolint:containedctx // of its stream
	end     context.CancelFunc
	began   time.Time

	said     *configsyncv1.RightsOffer // without the document; nil while it does not answer
	answered time.Time
	others   []string // the nodes that it named last
	err      error    // why it does not answer
	refused  error    // why its document is not taken
}

// update ends the streams that are no longer wanted, and returns the sources that need one. With named, the nodes that
// the listed ones name are followed too: a storage then still learns of a revocation when its config sync node is down.
func (s *sources) update(ctx context.Context, listed []string, named bool) (added []*source) {
	s.mu.Lock()
	defer s.mu.Unlock()
	wanted := slices.Clone(listed)
	for _, addr := range listed {
		if one := s.byAddress[addr]; named && one != nil {
			for _, other := range one.others {
				if len(wanted) < len(listed)+maxNamed && !slices.Contains(wanted, other) {
					wanted = append(wanted, other)
				}
			}
		}
	}
	for addr, one := range s.byAddress {
		if !slices.Contains(wanted, addr) {
			one.end()
			delete(s.byAddress, addr)
		}
	}
	for _, addr := range wanted {
		if s.byAddress[addr] == nil {
			one := &source{address: addr, began: time.Now()}
			one.ctx, one.end = context.WithCancel(ctx) //nolint:fatcontext // each is a child of the same one
			s.byAddress[addr], added = one, append(added, one)
		}
	}
	return added
}

// homes returns the broker groups that the sources take for the home, with mu held.
func (s *sources) homes() (names []string) {
	for _, one := range s.byAddress {
		if home := one.said.GetHome(); home != "" {
			names = append(names, home)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Leader returns the address of the source that leads the home, or "".
func (f *Follower) Leader() (address string) {
	f.sources.mu.Lock()
	defer f.sources.mu.Unlock()
	highest := int64(-1)
	for _, one := range f.sources.byAddress {
		if one.said.GetLeads() && one.said.GetKnownEpoch() > highest {
			address, highest = one.address, one.said.GetKnownEpoch()
		}
	}
	return address
}
