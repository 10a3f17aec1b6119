package mqadmin

import (
	"cmp"
	"context"
	"errors"
	"strings"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

// This file has mqadmin's requests about users and ACLs. With -c it sends a change to each broker group, and all of
// them have the same accounts, so a repeated change is no error.

// userData is RocketMQ's UserInfo. No answer has the password.
type userData struct {
	Username   string `json:"username"`
	Password   string `json:"password,omitempty"`
	UserType   string `json:"userType"`
	UserStatus string `json:"userStatus"`
}

// aclData is RocketMQ's AclInfo.
type aclData struct {
	Subject  string       `json:"subject"`
	Policies []policyData `json:"policies"`
}

type policyData struct {
	PolicyType string        `json:"policyType"`
	Entries    []policyEntry `json:"entries"`
}

type policyEntry struct {
	Resource  string   `json:"resource"`
	Actions   []string `json:"actions"`
	SourceIPs []string `json:"sourceIps,omitempty"`
	Decision  string   `json:"decision"`
}

// flagWords are RocketMQ's words for the values of a flag.
type flagWords struct{ field, whenFalse, whenTrue string }

var (
	userType   = flagWords{"userType", "Normal", "Super"}
	userStatus = flagWords{"userStatus", "enable", "disable"}
	policyType = flagWords{"policyType", "Custom", "Default"}
	decision   = flagWords{"decision", "Allow", "Deny"}
)

func (w flagWords) format(flag bool) string {
	if flag {
		return w.whenTrue
	}
	return w.whenFalse
}

// parseFlag reads one of the two words of a flag. It returns nil for an empty text.
func parseFlag(r *request, w flagWords, text string) *bool {
	switch text = strings.TrimSpace(text); {
	case text == "":
		return nil
	case !strings.EqualFold(text, w.whenFalse) && !strings.EqualFold(text, w.whenTrue):
		r.RecordErr(errdefs.Invalid(w.field, "%.40q is neither %s nor %s", text, w.whenFalse, w.whenTrue))
	}
	return new(strings.EqualFold(text, w.whenTrue))
}

func isTrue(flag *bool) bool { return flag != nil && *flag }

const subjectPrefix = "User:"

// parseSubject returns the account of a subject.
func parseSubject(r *request, text string) string {
	if len(text) <= len(subjectPrefix) || !strings.EqualFold(text[:len(subjectPrefix)], subjectPrefix) {
		r.RecordErr(errdefs.Invalid("subject", "%.140q is not User:NAME", text))
		return ""
	}
	return text[len(subjectPrefix):]
}

func (h *Handlers) createUser(ctx context.Context, r *request) (answer, error) {
	var u userData
	r.DecodeBody(&u)
	if strings.TrimSpace(u.Password) == "" {
		r.RecordErr(errdefs.Invalid("password", "is missing").
			WithRemedy("give one; in place of `copyUser`, use `tandemctl rights export` and `tandemctl rights import`"))
	}
	name := cmp.Or(r.Fields["username"], u.Username)
	if name == rights.Anonymous {
		r.RecordErr(errdefs.Invalid("username", "callers without credentials would get the rights of %s", name).
			WithRemedy("choose another name, or create it with tandemctl if you want that"))
	}
	account := &config.Account{
		Super: isTrue(parseFlag(r, userType, u.UserType)), Disabled: isTrue(parseFlag(r, userStatus, u.UserStatus)),
	}
	return h.changeAccounts(ctx, r, &config.RightsChange{
		Account: name,
		Change:  &configsyncv1.RightsChange_Create{Create: &configsyncv1.CreateAccount{Account: account, Secret: u.Password}},
	})
}

// updateUser leaves blank fields unchanged. A new password replaces the old one at once, as in RocketMQ.
func (h *Handlers) updateUser(ctx context.Context, r *request) (answer, error) {
	var u userData
	r.DecodeBody(&u)
	name := cmp.Or(r.Fields["username"], u.Username)
	update := &configsyncv1.UpdateAccount{
		Super: parseFlag(r, userType, u.UserType), Disabled: parseFlag(r, userStatus, u.UserStatus),
	}
	changes := []*config.RightsChange{{Account: name, Change: &configsyncv1.RightsChange_Update{Update: update}}}
	if strings.TrimSpace(u.Password) != "" {
		changes = append(changes, &config.RightsChange{
			Account: name, Change: &configsyncv1.RightsChange_SetSecret{SetSecret: &configsyncv1.SetSecret{Secret: u.Password}},
		})
	}
	return h.changeAccounts(ctx, r, changes...)
}

func (h *Handlers) deleteUser(ctx context.Context, r *request) (answer, error) {
	return h.changeAccounts(ctx, r, &config.RightsChange{
		Account: r.RequiredField("username"),
		Change:  &configsyncv1.RightsChange_Delete{Delete: &configsyncv1.DeleteAccount{}},
	})
}

// putACL is both createAcl and updateAcl: each entry replaces the earlier entry for its resource.
func (h *Handlers) putACL(ctx context.Context, r *request) (answer, error) {
	var acl aclData
	r.DecodeBody(&acl)
	name, all := parseSubject(r, cmp.Or(r.Fields["subject"], acl.Subject)), &configsyncv1.Rules{}
	for _, p := range acl.Policies {
		for _, e := range p.Entries {
			deny := parseFlag(r, decision, e.Decision)
			if deny == nil {
				r.RecordErr(errdefs.Invalid("decision", "is missing").WithRemedy("write Allow or Deny"))
			}
			all.Rules = append(all.Rules, &config.Rule{
				Resource: e.Resource, Actions: e.Actions, SourceIps: e.SourceIPs, Deny: isTrue(deny),
				DefaultPolicy: isTrue(parseFlag(r, policyType, p.PolicyType)),
			})
		}
	}
	if len(all.GetRules()) == 0 {
		r.RecordErr(errdefs.Invalid("policies", "have no entry"))
	}
	return h.changeAccounts(ctx, r, &config.RightsChange{
		Account: name, Change: &configsyncv1.RightsChange_PutRules{PutRules: all},
	})
}

// deleteACL removes a user's entry for a resource, whether it allows or denies. Without a resource it removes all.
func (h *Handlers) deleteACL(ctx context.Context, r *request) (answer, error) {
	rule := &config.Rule{
		Resource:      strings.TrimSpace(r.Fields["resource"]),
		DefaultPolicy: isTrue(parseFlag(r, policyType, r.Fields["policyType"])),
	}
	return h.changeAccounts(ctx, r, &config.RightsChange{
		Account: parseSubject(r, r.Fields["subject"]),
		Change: &configsyncv1.RightsChange_Revoke{
			Revoke: &configsyncv1.Rules{Rules: []*config.Rule{rule}, LiftDenials: true},
		},
	})
}

// changeAccounts answers when this proxy has the result, so that the tool's next request finds it.
func (h *Handlers) changeAccounts(ctx context.Context, r *request, changes ...*config.RightsChange) (answer, error) {
	if _, err := h.accounts(); cmp.Or(err, r.Err) != nil {
		return answer{}, cmp.Or(err, r.Err)
	}
	req := &configsyncv1.ChangeRightsRequest{
		Changes: changes, OnBehalfOf: &configsyncv1.Actor{Account: r.Caller.Name(), Address: r.Caller.Address().String()},
	}
	var resp *configsyncv1.ChangeRightsResponse
	var err error
	ctx, span := r.StartAdminChangeSpan(ctx)
	defer func() { requests.EndSpan(span, answer{}, err) }()
	for _, b := range h.env.Brokers.Reachable() { // Any of them forwards it to the one that owns the accounts.
		resp, err = b.ConfigClient().Rights().Change(ctx, req)
		if !core.Outage(err) && !errors.Is(err, config.ErrRightsOff) || ctx.Err() != nil {
			break
		}
	}
	switch errdefs.ClassOf(err) { // RocketMQ's code and words, which scripts look for
	case errdefs.AlreadyExists:
		err = wire.Refuse(wire.NoPermission, "The user is existed: %v", err)
	case errdefs.NotFound:
		err = wire.Refuse(wire.NoPermission, "The user is not exist: %v", err)
	default:
	}
	if v := resp.GetVersion(); err == nil {
		h.core.Gate.AwaitAccountsVersion(ctx, rights.Version{Epoch: v.GetEpoch(), Counter: v.GetCounter()})
	}
	return answer{}, err
}

// accounts returns this proxy's copy of the accounts.
func (h *Handlers) accounts() ([]rights.Account, error) {
	switch d := h.core.Gate.Document(); {
	case !h.core.Gate.On():
		return nil, wire.Refuse(wire.NotSupported, "%v", authz.ErrOff)
	case d == nil:
		return nil, rights.ErrNotLoaded
	default:
		return d.Accounts, nil
	}
}

// mapAccounts converts each account by show, and leaves out the accounts for which show returns false.
func mapAccounts[T any](h *Handlers, show func(*rights.Account) (T, bool)) ([]T, error) {
	all, err := h.accounts()
	found := []T{} // the Dashboard fails at null
	for i := range all {
		if item, ok := show(&all[i]); ok {
			found = append(found, item)
		}
	}
	return found, err
}

func listAnswer[T any](found []T, err error) (answer, error) {
	if err != nil {
		return answer{}, err
	}
	return wire.JSONAnswer(found)
}

// firstItemAnswer answers with the first item, or without a body if there is none.
func firstItemAnswer[T any](found []T, err error) (answer, error) {
	if err != nil || len(found) == 0 {
		return answer{}, err
	}
	return wire.JSONAnswer(found[0])
}

func userDataOf(a *rights.Account) userData {
	return userData{Username: a.Name, UserType: userType.format(a.Super), UserStatus: userStatus.format(a.Disabled)}
}

func (h *Handlers) getUser(_ context.Context, r *request) (answer, error) {
	name := r.RequiredField("username")
	found, err := mapAccounts(h, func(a *rights.Account) (userData, bool) { return userDataOf(a), a.Name == name })
	return firstItemAnswer(found, cmp.Or(err, r.Err))
}

func (h *Handlers) listUsers(_ context.Context, r *request) (answer, error) {
	return listAnswer(mapAccounts(h, func(a *rights.Account) (userData, bool) {
		return userDataOf(a), strings.Contains(a.Name, r.Fields["filter"])
	}))
}

// aclDataOf returns the rules of an account whose resource contains a text.
func aclDataOf(a *rights.Account, text string) (acl aclData, some bool) {
	acl.Subject = subjectPrefix + a.Name
	for _, isDefault := range []bool{false, true} {
		p := policyData{PolicyType: policyType.format(isDefault)}
		for _, rule := range a.Rules {
			if rule.Default != isDefault || !strings.Contains(rule.Resource.String(), text) {
				continue
			}
			e := policyEntry{Resource: rule.Resource.String(), Actions: rule.Actions.Names(), Decision: decision.format(rule.Deny)}
			for _, source := range rule.Sources {
				if source.IsSingleIP() {
					e.SourceIPs = append(e.SourceIPs, source.Addr().String())
				} else {
					e.SourceIPs = append(e.SourceIPs, source.String())
				}
			}
			p.Entries = append(p.Entries, e)
		}
		if len(p.Entries) > 0 {
			acl.Policies = append(acl.Policies, p)
		}
	}
	return acl, len(acl.Policies) > 0
}

func (h *Handlers) getACL(_ context.Context, r *request) (answer, error) {
	name := parseSubject(r, r.Fields["subject"])
	found, err := mapAccounts(h, func(a *rights.Account) (aclData, bool) {
		if a.Name != name {
			return aclData{}, false
		}
		return aclDataOf(a, "")
	})
	return firstItemAnswer(found, cmp.Or(err, r.Err))
}

func (h *Handlers) listACLs(_ context.Context, r *request) (answer, error) {
	return listAnswer(mapAccounts(h, func(a *rights.Account) (aclData, bool) {
		acl, some := aclDataOf(a, r.Fields["resourceFilter"])
		return acl, some && strings.Contains(acl.Subject, r.Fields["subjectFilter"])
	}))
}
