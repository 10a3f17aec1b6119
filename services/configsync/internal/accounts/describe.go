package accounts

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/rights"
)

const maxDescription = 2048 // bytes

// describe returns a change for the audit log, without its secret.
func describe(c *configsyncv1.RightsChange) string {
	what, details := "change", ""
	switch {
	case c.GetCreate() != nil:
		a := c.GetCreate().GetAccount()
		what, details = "create", describeSettings(a)+describeRules(a.GetRules())
	case c.GetUpdate() != nil:
		what, details = "update", describeUpdate(c.GetUpdate())
	case c.GetDelete() != nil:
		what = "delete"
	case c.GetSetSecret() != nil && c.GetSetSecret().GetSecret() == "":
		what = "end the previous secret of"
	case c.GetSetSecret() != nil:
		what, details = "set the secret of", fmt.Sprintf(" keep_previous=%t", c.GetSetSecret().GetKeepPrevious())
	case c.GetPutRules() != nil:
		what, details = "set rules of", describeRules(c.GetPutRules().GetRules())
	case c.GetSetRules() != nil:
		what, details = "replace all rules of", describeRules(c.GetSetRules().GetRules())
	case c.GetGrant() != nil:
		what, details = "grant to", describeRules(c.GetGrant().GetRules())
	case c.GetRevoke() != nil:
		what, details = "revoke from", strings.ReplaceAll(describeRules(c.GetRevoke().GetRules()), "[allow ", "[")
	}
	text := what + " " + c.GetAccount() + details
	return strings.ToValidUTF8(text[:min(len(text), maxDescription)], "")
}

func describeSettings(a *configsyncv1.Account) string {
	q := a.GetQuota()
	u := &configsyncv1.UpdateAccount{
		Super: unlessZero(a.GetSuper()), Disabled: unlessZero(a.GetDisabled()),
		SendMessages: unlessZero(q.GetSendMessages()),
		SendBytes:    unlessZero(q.GetSendBytes()), ReceiveBytes: unlessZero(q.GetReceiveBytes()),
	}
	if names := a.GetCertificateNames(); len(names) > 0 {
		u.CertificateNames = &configsyncv1.CertificateNames{Names: names}
	}
	return describeUpdate(u)
}

func unlessZero[T comparable](value T) *T {
	if value == *new(T) {
		return nil
	}
	return &value
}

func describeUpdate(u *configsyncv1.UpdateAccount) string {
	text := describeField("super", u.Super) + describeField("disabled", u.Disabled) +
		describeField("send_messages", u.SendMessages) +
		describeField("send_bytes", u.SendBytes) + describeField("receive_bytes", u.ReceiveBytes)
	if u.GetCertificateNames() != nil {
		text += describeField("certificates", new(u.GetCertificateNames().GetNames()))
	}
	return text
}

func describeField[T any](name string, value *T) string {
	if value == nil {
		return ""
	}
	return fmt.Sprintf(" %s=%v", name, *value)
}

func describeRules(rules []*configsyncv1.Rule) string {
	var text strings.Builder
	for _, r := range rules {
		all := proto.CloneOf(r)
		if len(all.GetActions()) == 0 {
			all.Actions = rights.All.Names()
		}
		if rule, err := ruleFromProto(all); err == nil {
			text.WriteString(" [" + rule.String() + "]")
		} else if r.GetResource() == "" {
			text.WriteString(" [every rule]")
		}
	}
	return text.String()
}
