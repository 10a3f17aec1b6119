package admin

import (
	"fmt"

	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/version"
)

// examineStorageVersions adds a problem for each storage or witness whose version is below version.Floor.
func (s *Status) examineStorageVersions(storages []diagnosis.Storage) {
	for _, n := range storages {
		if diagnosis.WitnessOnly(n.Status) {
			s.examineVersion("witness", "", n.Addr, n.Status.GetVersion())
		} else if n.Status != nil {
			s.examineVersion("storage", n.Status.GetBrokerName(), n.Addr, n.Status.GetVersion())
		}
	}
}

// examineOtherVersions does the same for the config sync nodes, the proxies and the ledger's members.
func (s *Status) examineOtherVersions() {
	for _, b := range s.Brokers {
		for _, n := range b.ConfigSyncs {
			if n.Status != nil {
				s.examineVersion("config sync node", b.Name, n.Addr, n.Status.GetVersion())
			}
		}
	}
	for _, p := range s.Proxies {
		if p.Up {
			s.examineVersion("proxy", "", p.Address, p.Report.GetVersion())
		}
	}
	for _, m := range s.Ledger {
		if m.Status != nil {
			s.examineVersion("ledger member", "", m.Addr, m.Status.GetVersion())
		}
	}
}

func (s *Status) examineVersion(service, broker, addr, reported string) {
	if p, tooOld := VersionProblem(service, addr, reported); tooOld {
		s.fault(p.Code, broker, addr, p.Reason, p.Remedy)
	}
}

// VersionProblem returns the problem of a process, and reports whether it has one: a version below version.Floor.
func VersionProblem(service, addr, reported string) (_ Problem, tooOld bool) {
	if !version.IsBelowFloor(reported) {
		return Problem{}, false
	}
	return Problem{
		Code: "VERSION_TOO_OLD", Address: addr,
		Reason: fmt.Sprintf("the %s at %s is older than %s (its version is %.80q)",
			service, addr, version.Floor, reported),
		Remedy: fmt.Sprintf("upgrade it to version %s first, with the manual of that version", version.Floor),
	}, true
}
