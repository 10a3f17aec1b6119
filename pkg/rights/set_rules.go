package rights

import (
	"crypto/sha256"
	"encoding/binary"
	"net/netip"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// ErrRulesChanged refuses a replacement of rules whose author has read other rules than the account has now.
var ErrRulesChanged = errdefs.New(errdefs.FailedPrecondition, "PRECONDITION_FAILED", "the rules were changed").
	WithRemedy("read the account again")

// RulesEtag returns a checksum of rules, which is never 0. It ignores the order of the rules and of their sources, as
// decisions do.
func RulesEtag(rules []Rule) uint64 {
	lines := make([]string, len(rules))
	for i, r := range rules {
		r.Sources = slices.SortedFunc(slices.Values(r.Sources), netip.Prefix.Compare)
		lines[i] = r.String()
	}
	slices.Sort(lines)
	sum := sha256.Sum256([]byte(strings.Join(lines, "\n")))
	return max(binary.BigEndian.Uint64(sum[:]), 1)
}

// SetRules replaces all rules of the account. Unless ifEtag is 0, it must be the RulesEtag of the present rules. An
// account that has the new rules already stays as it is, whatever the etag, so that a repeat succeeds.
func (a *Account) SetRules(rules []Rule, ifEtag uint64) error {
	switch have := RulesEtag(a.Rules); {
	case have == RulesEtag(rules):
		return nil
	case ifEtag != 0 && ifEtag != have:
		return ErrRulesChanged.WithMsg("the rules of %s were changed", a.Name).With("have", have).With("want", ifEtag)
	}
	a.Rules = rules
	for _, r := range rules {
		if err := a.CheckDenial(r); err != nil {
			return err
		}
	}
	return nil
}
