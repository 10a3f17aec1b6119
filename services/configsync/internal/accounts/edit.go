package accounts

import (
	"cmp"
	"encoding/json"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
)

const maxSecret = 1024 // bytes

// editor applies changes to a document that no other goroutine sees.
type editor struct {
	doc  *rights.Document
	keys *rights.Keys
	now  time.Time
}

// applyAll returns for each change whether it made a difference.
func (e editor) applyAll(changes []*configsyncv1.RightsChange) ([]bool, error) {
	if len(changes) == 0 {
		return nil, errdefs.Invalid("changes", "is empty")
	}
	changed := make([]bool, len(changes))
	for i, c := range changes {
		before := e.encodedAccount(c.GetAccount())
		if err := e.apply(c); err != nil {
			if cause := errdefs.As(err); cause != nil && len(changes) > 1 {
				err = cause.With("account", c.GetAccount())
			}
			return nil, err
		}
		changed[i] = e.encodedAccount(c.GetAccount()) != before
	}
	return changed, nil
}

func (e editor) encodedAccount(name string) string {
	a, _ := e.doc.Account(name) // It is nil if there is no such account.
	return encode(a)
}

func encode(a *rights.Account) string {
	data, _ := json.Marshal(a) // Only invalid times fail, and Document.Change refuses them.
	return string(data)
}

func (e editor) apply(c *configsyncv1.RightsChange) error {
	if err := rights.CheckName(c.GetAccount()); err != nil {
		return err
	}
	switch {
	case c.GetChange() == nil:
		return errdefs.Invalid("change", "is not set")
	case max(len(c.GetCreate().GetSecret()), len(c.GetSetSecret().GetSecret())) > maxSecret:
		return errdefs.Invalid("secret", "has more than %d bytes", maxSecret)
	case c.GetCreate() != nil:
		return e.create(c.GetAccount(), c.GetCreate())
	case c.GetDelete() != nil:
		e.doc.Remove(c.GetAccount())
		return nil
	}
	a, err := e.doc.Account(c.GetAccount())
	switch {
	case err != nil:
		return err
	case c.GetUpdate() != nil:
		update(a, c.GetUpdate())
		return nil
	case c.GetSetSecret() != nil:
		return e.setSecret(a, c.GetSetSecret())
	case c.GetSetRules() != nil:
		return setRules(a, c.GetSetRules())
	case c.GetRevoke() != nil:
		return revoke(a, c.GetRevoke())
	case c.GetGrant() != nil:
		return cmp.Or(eachRule(c.GetGrant().GetRules(), a.Grant), eachRule(c.GetGrant().GetRules(), a.CheckDenial))
	}
	return cmp.Or(putRules(a, c.GetPutRules().GetRules()), eachRule(c.GetPutRules().GetRules(), a.CheckDenial))
}

func (e editor) create(name string, c *configsyncv1.CreateAccount) error {
	from, q := c.GetAccount(), c.GetAccount().GetQuota()
	a := rights.Account{
		Name: name, Super: from.GetSuper(), Disabled: from.GetDisabled(), Certificates: from.GetCertificateNames(),
		Quota: rights.Quota{
			SendMessages: q.GetSendMessages(), SendBytes: q.GetSendBytes(),
			ReceiveBytes: q.GetReceiveBytes(),
		},
	}
	if err := putRules(&a, from.GetRules()); err != nil {
		return err
	}
	if present, err := e.doc.Account(name); err == nil {
		same := *present
		secret, _ := e.keys.Unseal(name, same.Secret)
		same.Secret, same.OldSecret, same.OldUntil = nil, nil, (time.Time{})
		if len(a.Rules) == 0 {
			same.Rules = nil
		}
		if c.GetSkipExisting() || secret == c.GetSecret() && encode(&same) == encode(&a) {
			return nil
		}
	}
	if c.GetSecret() != "" {
		a.SetSecret(e.keys, c.GetSecret(), false, time.Time{})
	}
	return e.doc.Add(a)
}

func update(a *rights.Account, u *configsyncv1.UpdateAccount) {
	setIfGiven(&a.Super, u.Super)
	setIfGiven(&a.Disabled, u.Disabled)
	setIfGiven(&a.Quota.SendMessages, u.SendMessages)
	setIfGiven(&a.Quota.SendBytes, u.SendBytes)
	setIfGiven(&a.Quota.ReceiveBytes, u.ReceiveBytes)
	if u.GetCertificateNames() != nil {
		a.Certificates = u.GetCertificateNames().GetNames()
	}
}

func setIfGiven[T any](field, to *T) {
	if to != nil {
		*field = *to
	}
}

func (e editor) setSecret(a *rights.Account, s *configsyncv1.SetSecret) error {
	var until time.Time
	if overlap := s.GetOverlap(); overlap != nil {
		if overlap.AsDuration() <= 0 {
			return errdefs.Invalid("overlap", "%v is not above 0", overlap.AsDuration())
		}
		until = e.now.Add(overlap.AsDuration()).Round(time.Millisecond)
	}
	if s.GetSecret() == "" {
		a.OldSecret, a.OldUntil = nil, time.Time{}
		return nil
	}
	a.SetSecret(e.keys, s.GetSecret(), s.GetKeepPrevious(), until)
	return nil
}

func putRules(a *rights.Account, rules []*configsyncv1.Rule) error {
	return eachRule(rules, func(r rights.Rule) error {
		a.SetRule(r)
		return nil
	})
}

func setRules(a *rights.Account, s *configsyncv1.SetRules) error {
	var rules []rights.Rule
	err := eachRule(s.GetRules(), func(r rights.Rule) error {
		rules = append(rules, r)
		return nil
	})
	if err != nil {
		return err
	}
	return a.SetRules(rules, s.GetIfEtag())
}

func eachRule(rules []*configsyncv1.Rule, f func(rights.Rule) error) error {
	for _, r := range rules {
		rule, err := ruleFromProto(r)
		if err == nil {
			err = f(rule)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func revoke(a *rights.Account, rules *configsyncv1.Rules) error {
	for _, r := range rules.GetRules() {
		if r.GetResource() == "" {
			a.Rules = nil
			continue
		}
		on, err := rights.ParseResource(r.GetResource())
		actions := rights.All
		if err == nil && len(r.GetActions()) > 0 {
			actions, err = rights.ParseActions(r.GetActions()...)
		}
		if err == nil && !rules.GetLiftDenials() {
			err = a.CheckRevoke(r.GetDefaultPolicy(), on, actions)
		}
		if err != nil {
			return err
		}
		a.Revoke(r.GetDefaultPolicy(), on, actions)
	}
	return nil
}
