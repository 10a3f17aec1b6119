package aclimport

import (
	"errors"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/textfile"
)

// traceTopic takes the message traces of classic clients.
const traceTopic = "RMQ_SYS_TRACE_TOPIC"

// plainFile reads one plain_acl.yml.
type plainFile struct {
	reader
	Accounts

	asWritten bool
	lines     map[string]int // of the accounts so far
}

// ReadPlain reads a plain_acl.yml; name is for the errors, of which there is one for each place, joined.
//
// Some values do not mean to RocketMQ 4 what they seem to: it reads `pub` as DENY, 01234567 as an octal number, and
// `orders*` as a name. They are refused, unless asWritten says to take them as they seem.
func ReadPlain(name string, data []byte, asWritten bool) (*Accounts, error) {
	f := &plainFile{reader: reader{name: name}, asWritten: asWritten, lines: map[string]int{}}
	if root := f.parse(data); root != nil {
		top := f.fields(root, "a plain_acl.yml", "accounts", "globalWhiteRemoteAddresses", "dataVersion")
		f.whiteList(top["globalWhiteRemoteAddresses"], "globalWhiteRemoteAddresses")
		for _, v := range f.list(top["accounts"], "accounts") {
			f.account(v)
		}
		if len(f.errs)+len(f.List) == 0 {
			f.fail(root.line, "name a file that has `accounts:` with at least one accessKey", "the file has no accounts")
		}
	}
	f.reportInvisible()
	if len(f.errs) > 0 {
		return nil, errors.Join(f.errs...)
	}
	return &f.Accounts, nil
}

// ReadCredentials reads accessKey and secretKey from a file such as RocketMQ's tools.yml. Like RocketMQ, it ignores
// other keys. A value that may have two readings needs quotes.
func ReadCredentials(name string, data []byte) (remoting.Credentials, error) {
	f := &plainFile{reader: reader{name: name, ignoresUnknownKeys: true}, asWritten: true}
	var c remoting.Credentials
	if root := f.parse(data); root != nil {
		if top := f.fields(root, "a tools.yml", "accessKey", "secretKey"); top != nil {
			c.AccessKey = f.credential(top, "accessKey", root.line)
			c.SecretKey = f.credential(top, "secretKey", root.line)
		}
	}
	if f.reportInvisible(); len(f.errs) > 0 {
		return remoting.Credentials{}, errors.Join(f.errs...)
	}
	return c, nil
}

// credential is word for a tools.yml, whose readers show no notes and cannot be told to take a value as written.
func (f *plainFile) credential(fields map[string]*value, key string, line int) string {
	const remedy = "write the value that the broker knows in quotes"
	text := f.word(fields, key, line)
	switch found, _, name := textfile.FindInvisible(strings.ReplaceAll(text, "#", "")); {
	case text == "":
	case fields[key].changedByYAML():
		f.fail(fields[key].line, remedy, changedText, key)
	case found > 0 && !fields[key].quoted:
		f.fail(fields[key].line, remedy, "%s has %s", key, name)
	}
	return text
}

const changedText = "RocketMQ reads this %s as a number, a date or a boolean, which changes its text"

// reportInvisible names the first invisible character: as an error where the file has others, which it may explain.
func (f *plainFile) reportInvisible() {
	switch line, _, name := textfile.FindInvisible(f.text); {
	case line == 0:
	case len(f.errs) == 0:
		f.notef("line %d has %s, which is taken as part of its value", line, name)
	default:
		e := ErrFile.WithMsg("%s:%d: the line has %s", f.name, line, name).
			WithRemedy("remove it, or type a plain space")
		f.errs = slices.Insert(f.errs, 0, error(e))
	}
}

func (f *plainFile) whiteList(list *value, key string) {
	for _, v := range f.list(list, key) {
		if !v.empty() {
			f.notef("line %d: the white list %q is not imported: callers from there need a key now, or the account %s "+
				"needs rules with --source", v.line, v.text, rights.Anonymous)
		}
	}
}

// word returns a text that must be there, or "" after an error.
func (f *plainFile) word(fields map[string]*value, key string, line int) string {
	switch v := fields[key]; {
	case v == nil || v.empty():
		f.fail(line, "give each account an accessKey and a secretKey; a value that begins with #, & or ! needs quotes",
			"%s is missing or empty", key)
	case !v.isScalar:
		f.fail(v.line, "put the value in quotes", "%s is not a text", key)
	case strings.ContainsFunc(v.text, func(c rune) bool { return c == utf8.RuneError || c < ' ' }):
		f.fail(v.line, "save the file as UTF-8, with the value on one line",
			"%s has a control character, or bytes that are not UTF-8", key)
	case v.changedByYAML() && !f.asWritten:
		f.fail(v.line, "write the value that the applications use in quotes, or import with --as-written",
			changedText, key)
	default:
		return v.text
	}
	return ""
}

func (f *plainFile) account(v *value) {
	fields := f.fields(v, "an account", "accessKey", "secretKey", "whiteRemoteAddress", "admin",
		"defaultTopicPerm", "defaultGroupPerm", "topicPerms", "groupPerms")
	if fields == nil {
		return
	}
	line := v.line
	if key := fields["accessKey"]; key != nil {
		line = key.line
	}
	a := Account{Account: rights.Account{Name: f.word(fields, "accessKey", line), Super: f.isAdmin(fields["admin"])}}
	a.PlainSecret = f.word(fields, "secretKey", line)
	if first, twice := f.lines[a.Name]; a.Name != "" && twice {
		f.fail(line, "keep one", "the account %.130q is on line %d too", a.Name, first)
	} else if err := checkName(a.Name); a.Name != "" && err != nil {
		f.refuse(line, err)
	}
	f.lines[a.Name] = line
	f.whiteList(fields["whiteRemoteAddress"], "whiteRemoteAddress")
	defaults := map[rights.Kind]rights.Action{
		rights.TopicKind: f.permission(fields["defaultTopicPerm"]),
		rights.GroupKind: f.permission(fields["defaultGroupPerm"]),
	}
	listed := f.listed(fields["groupPerms"], "groupPerms", rights.GroupKind)
	listed = append(listed, f.listed(fields["topicPerms"], "topicPerms", rights.TopicKind)...)
	if !a.Super {
		a.Rules = rulesOf(listed, defaults)
	} else if len(listed) > 0 {
		f.notef("line %d: %s is an admin and becomes Super, so its topicPerms and groupPerms no longer limit it", line,
			a.Name)
	}
	f.List = append(f.List, a)
}

func (f *plainFile) refuse(line int, err error) {
	if e := errdefs.As(err); e != nil {
		f.fail(line, e.Remedy, "%s", e.Msg)
		return
	}
	f.fail(line, "", "%v", err)
}

func (f *plainFile) isAdmin(v *value) bool {
	if v == nil || v.empty() {
		return false
	}
	switch strings.ToLower(v.text) {
	case "true", "yes", "on", "1":
		return true
	case "false", "no", "off", "0":
	default:
		f.fail(v.line, "write true or false", "admin is neither true nor false")
	}
	return false
}

// permission returns what a word such as PUB|SUB allows; none is DENY.
func (f *plainFile) permission(v *value) rights.Action {
	if v == nil || v.empty() {
		return 0
	}
	word := strings.TrimSpace(v.text)
	meant := strings.ToUpper(strings.Join(strings.Fields(strings.ReplaceAll(word, ",", "|")), ""))
	actions, known := map[string]rights.Action{
		"DENY": 0, "PUB": rights.Pub, "SUB": rights.Sub,
		"PUB|SUB": rights.Pub | rights.Sub, "SUB|PUB": rights.Pub | rights.Sub,
	}[meant]
	switch {
	case !known:
		f.fail(v.line, "write PUB, SUB, PUB|SUB or DENY", "%.40q is not a permission, and RocketMQ reads it as DENY", word)
	case actions != 0 && word != meant && !f.asWritten:
		f.fail(v.line, "write it in capitals to allow it or DENY to keep it denied, or import with --as-written",
			"RocketMQ reads %q as DENY, not as %s", word, meant)
	}
	return actions
}

// listed reads entries such as orders=PUB. Those without actions deny.
func (f *plainFile) listed(list *value, key string, kind rights.Kind) (rules []rights.Rule) {
	for _, v := range f.list(list, key) {
		if v.empty() {
			continue
		}
		name, word, _ := strings.Cut(v.text, "=")
		on := rights.Resource{Kind: kind, Name: strings.TrimSpace(name)}
		if group, ok := strings.CutPrefix(on.Name, rocketmq.RetryPrefix); ok && kind == rights.TopicKind {
			on = rights.Group(group)
		}
		if strings.TrimSpace(word) == "" {
			f.fail(v.line, "write for example orders=PUB|SUB", "an item of %s is not name=permission", key)
			continue
		}
		if _, err := rights.ParseResource(on.String()); err != nil {
			f.refuse(v.line, err)
		} else if strings.HasSuffix(on.Name, "*") && !f.asWritten {
			f.fail(v.line, "remove the item, or import with --as-written to make it a prefix",
				"RocketMQ 4 has no patterns, so %q matches nothing there", on.Name)
		}
		actions := f.permission(&value{line: v.line, text: word, isScalar: true, quoted: true})
		rules = append(rules, rights.Rule{Resource: on, Actions: actions})
	}
	return rules
}

// rulesOf returns rules that decide as RocketMQ 4 does: the last item of a name counts, and it is final.
func rulesOf(listed []rights.Rule, defaults map[rights.Kind]rights.Action) (rules []rights.Rule) {
	last := map[rights.Resource]int{}
	for i, r := range listed {
		last[r.Resource] = i
	}
	for i, r := range listed {
		switch {
		case last[r.Resource] != i:
		case r.Actions == 0:
			rules = append(rules, rights.Rule{Resource: r.Resource, Actions: rights.All, Deny: true})
		case defaults[r.Resource.Kind]&^r.Actions != 0: // else the default would add to it
			rules = append(rules, r, rights.Rule{Default: true, Resource: r.Resource, Actions: rights.All, Deny: true})
		default:
			rules = append(rules, r)
		}
	}
	for _, kind := range []rights.Kind{rights.TopicKind, rights.GroupKind} {
		if actions := defaults[kind]; actions != 0 {
			all := rights.Resource{Kind: kind, Name: "*"}
			// A listed * has its denial in this place, and leaves nothing to the default.
			if _, isListed := last[all]; !isListed {
				rules = append(rules, rights.Rule{Default: true, Resource: all, Actions: actions})
			}
		}
	}
	if _, isListed := last[rights.Topic(traceTopic)]; !isListed && defaults[rights.TopicKind]&rights.Pub == 0 {
		rules = append(rules, rights.Rule{Resource: rights.Topic(traceTopic), Actions: rights.Pub})
	}
	return rules
}
