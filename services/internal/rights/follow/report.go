package follow

import (
	"net"
	"net/netip"
	"os"

	authzv1 "github.com/tandemlog/tandem/gen/tandem/authz/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/rights"
)

// Name returns the address of a listener for reports. One on all interfaces gets the machine's name.
func Name(listen string) string {
	host, port, _ := net.SplitHostPort(listen)
	if ip, err := netip.ParseAddr(host); host == "" || err == nil && ip.IsUnspecified() {
		if name, err := os.Hostname(); err == nil {
			return net.JoinHostPort(name, port)
		}
	}
	return listen
}

// Report describes the process, without its denials.
func (f *Follower) Report() *configsyncv1.ProcessRights {
	p := &configsyncv1.ProcessRights{Service: f.o.Service, Group: f.o.Group, Address: f.o.Address}
	if f.o.CurrentAddress != nil {
		p.Address = f.o.CurrentAddress()
	}
	p.Home, p.Leads = f.home()
	f.sources.mu.Lock()
	p.SeveralHomes = len(f.sources.homes()) > 1
	f.sources.mu.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	p.Status, p.Unsaved, p.Damaged = f.o.Guard.Status(), f.unsaved != nil, f.damaged != nil
	return p
}

// Denials returns the latest denials of the process.
func (f *Follower) Denials() []*authzv1.Denial {
	all := f.o.Guard.Denials().GetDenials()
	return all[:min(len(all), maxDenials)]
}

// VersionIn returns the version that a process has reported; nil: it has no document.
func VersionIn(p *configsyncv1.ProcessRights) *rights.Version {
	if s := p.GetStatus(); s.GetLoaded() {
		return &rights.Version{ID: s.GetDocumentId(), Epoch: s.GetEpoch(), Counter: s.GetCounter()}
	}
	return nil
}
