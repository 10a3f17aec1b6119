package aclimport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/tandemlog/tandem/pkg/rights"
)

func sampleFile(t testing.TB) string {
	data, err := os.ReadFile("testdata/plain_acl.yml")
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func read(t *testing.T, text string) *Accounts {
	t.Helper()
	all, err := ReadPlain("acl.yml", []byte(text), false)
	if err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	return all
}

func TestTheSample(t *testing.T) {
	all := read(t, sampleFile(t))
	var got []string
	for _, a := range all.List {
		got = append(got, fmt.Sprint(a.Name, " ", a.PlainSecret, " ", a.Super, a.Rules))
	}
	want := []string{
		"shop-service 12345678 false [deny All on Group:audit allow Sub on Group:billing deny All on Topic:salaries " +
			"allow Pub,Sub on Topic:orders allow Sub on Topic:prices deny All on Topic:prices by default " +
			"allow Pub on Topic:* by default]",
		"reporting 00420042 false [allow Sub on Topic:* by default allow Sub on Group:* by default " +
			"allow Pub on Topic:RMQ_SYS_TRACE_TOPIC]",
		"operator p#ss: w0rd true []",
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %q", got)
	}
	if notes := strings.Join(all.Notes, "\n"); len(all.Notes) != 3 ||
		!strings.Contains(notes, `line 3: the white list "10.10.103.*"`) ||
		!strings.Contains(notes, "operator is an admin") {
		t.Errorf("notes: %s", notes)
	}
}

func TestTheSampleAsPeopleSaveIt(t *testing.T) {
	text := sampleFile(t)
	wide := func(order binary.AppendByteOrder) (data []byte) {
		for _, unit := range utf16.Encode([]rune("\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"))) {
			data = order.AppendUint16(data, unit)
		}
		return data
	}
	want := read(t, text)
	for name, saved := range map[string]string{
		"Windows":          strings.ReplaceAll(text, "\n", "\r\n"),
		"old Mac":          strings.ReplaceAll(text, "\n", "\r"),
		"BOM":              "\ufeff" + text,
		"UTF-16":           string(wide(binary.LittleEndian)),
		"UTF-16 BE":        string(wide(binary.BigEndian)),
		"GBK in a comment": strings.Replace(text, "#", "# \xd5\xcb\xba\xc5", 1),
		"trailing blanks":  strings.ReplaceAll(text, "\n", " \t\n"),
		"no last line end": strings.TrimSpace(text),
		"document marks":   "---" + text[strings.Index(text, "\n"):] + "---\n",
		"spaces around =":  strings.ReplaceAll(text, "=", " = "),
		"lower-case deny":  strings.ReplaceAll(text, "DENY", "deny"),
		"keys' case":       strings.ReplaceAll(text, "accessKey", "AccessKey"),
		"yes":              strings.ReplaceAll(text, "true", "Yes"),
		"a version":        text + "dataVersion:\n- counter: 3\n  timestamp: 1700000000000\n",
		"a tag":            strings.Replace(text, `"00420042"`, "!!str 00420042", 1),
		"an anchor": strings.Replace(strings.Replace(text, "TopicPerm: SUB", "TopicPerm: &id001 SUB", 1),
			"GroupPerm: SUB", "GroupPerm: *id001", 1),
	} {
		if got, err := ReadPlain("acl.yml", []byte(saved), false); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}

func TestNotesNameWhatTheyAreAbout(t *testing.T) {
	notes := strings.Join(read(t, "accounts:\n- accessKey: shop-service\n  secretKey: hidden-secret\u00a0\n"+
		"  whiteRemoteAddress:\n  - 10.0.0.1\n  - 10.0.1.*\n").Notes, "\n")
	for _, want := range []string{
		`line 5: the white list "10.0.0.1"`, `line 6: the white list "10.0.1.*"`, "line 3 has a no-break space",
	} {
		if !strings.Contains(notes, want) || strings.Contains(notes, `""`) {
			t.Errorf("want %q in:\n%s", want, notes)
		}
	}
}

func TestWhatIsRefusedNamesItsLineAndNoSecret(t *testing.T) {
	const head = "accounts:\n- accessKey: shop-service\n"
	const account = head + "  secretKey: hidden-secret\n"
	for _, c := range []struct{ text, want, asWritten string }{
		{head + "  secretKey: 01234567", ":3: RocketMQ reads this secretKey as a number", "01234567 []"},
		{head + "  secretKey: 0123456789", ":3: RocketMQ reads", "0123456789 []"},
		{head + "  secretKey: 1234567.50", ":3: RocketMQ reads", "1234567.50 []"},
		{head + "  secretKey: 12345e678", ":3: RocketMQ reads", "12345e678 []"},
		{head + "  secretKey: 0x1234567", ":3: RocketMQ reads", "0x1234567 []"},
		{head + "  secretKey: 1_234_567", ":3: RocketMQ reads", "1_234_567 []"},
		{account + "  topicPerms:\n  - t=pub", `:5: RocketMQ reads "pub" as DENY`, "hidden-secret [allow Pub on Topic:t]"},
		{account + "  groupPerms: [g=PUB | SUB]", `:4: RocketMQ reads`, "hidden-secret [allow Pub,Sub on Group:g]"},
		{account + "  defaultGroupPerm: Sub", `:4: RocketMQ reads`, "hidden-secret [allow Sub on Group:* by default]"},
		{account + "  topicPerms:\n  - t*=SUB", ":5: RocketMQ 4 has no patterns", "hidden-secret [allow Sub on Topic:t*]"},
		{account + "  topicPerms:\n  - t=ANY", `:5: "ANY" is not a permission`, ""},
		{account + "  topicPerms:\n  - t", ":5: an item of topicPerms is not", ""},
		{account + "  topicPerms:\n  - t: PUB", ":5: an item of topicPerms is not", ""},
		{account + "  topicPerms:\n  - a b=PUB", ":5: no topic or group can match", ""},
		{account + "  defaultTopicPerm: [PUB]", ":4: ", ""},
		{account + "  topicPerm: [t=DENY]", ":4: the key is unknown", ""},
		{account + "  admin: maybe", ":4: admin is neither", ""},
		{account + "  secretKey: hidden-too", ":4: ", ""},
		{account + account[len("accounts:\n"):], `:4: the account "shop-service" is on line 2 too`, ""},
		{account + "---\n" + account, ":5: a second YAML document", ""},
		{head + "\tsecretKey: hidden-secret", ":3: this line is not valid YAML", ""},
		{head + "  secretKey:\u00a0hidden-secret", ":3: the line has a no-break space (U+00A0)", ""},
		{head + "\u200b  secretKey: hidden-secret", ":3: the line has an invisible character (U+200B)", ""},
		{head + "  secretKey:hidden-secret", ":3: ", ""},
		{head + "  secretKey: @hidden-secret", ":3: ", ""},
		{head + "  secretKey: *hidden-secret", ":3: ", ""},
		{head + "  secretKey: !hidden-secret", ":2: secretKey is missing", ""},
		{head + "  secretKey: #hidden-secret", ":2: secretKey is missing", ""},
		{head + "  secretKey: hidden-\xe4", ":3: secretKey has", ""},
		{"accounts:\n- accessKey: anonymous\n  secretKey: hidden-secret", ":2: an account named anonymous", ""},
		{"accessKey: shop-service\nsecretKey: hidden-secret", ":1: the key is unknown", ""},
		{"", ":1: the file has no accounts", ""},
	} {
		_, err := ReadPlain("acl.yml", []byte(c.text), false)
		if !errors.Is(err, ErrFile) || !strings.Contains(err.Error(), "acl.yml"+c.want) ||
			strings.Contains(err.Error(), "hidden") {
			t.Errorf("%q: %v, want %s", c.text, err, c.want)
		}
		got := ""
		if all, err := ReadPlain("acl.yml", []byte(c.text), true); err == nil {
			a := all.List[0]
			got = fmt.Sprint(a.PlainSecret, " ", a.Rules[:len(a.Rules)-1]) // without that of the trace topic
		}
		if got != c.asWritten {
			t.Errorf("%q as written: %q", c.text, got)
		}
	}
}

// In RocketMQ 4 the last item of a name decides, and for other names the default does.
func TestRulesDecideAsRocketMQ4(t *testing.T) {
	random := rand.New(rand.NewPCG(4, 9))
	words, names := []string{"DENY", "PUB", "SUB", "PUB|SUB", "SUB|PUB"}, []string{"a", "b", "ab"}
	for range 300 {
		text, perms := "accounts:\n- accessKey: shop-service\n  secretKey: secret\n", map[rights.Resource]string{}
		for kind, key := range map[rights.Kind]string{rights.TopicKind: "Topic", rights.GroupKind: "Group"} {
			otherwise := words[random.IntN(len(words))]
			text += fmt.Sprintf("  default%sPerm: %s\n  %sPerms:\n", key, otherwise, strings.ToLower(key))
			for _, name := range names {
				perms[rights.Resource{Kind: kind, Name: name}] = otherwise
			}
			for range random.IntN(4) {
				name, word := names[random.IntN(len(names))], words[random.IntN(len(words))]
				text, perms[rights.Resource{Kind: kind, Name: name}] = text+"  - "+name+"="+word+"\n", word
			}
		}
		id := rights.IdentityOf(&read(t, text).List[0].Account)
		for on, word := range perms {
			for _, action := range []rights.Action{rights.Pub, rights.Sub, rights.Create, rights.Delete} {
				if d := id.Decide(netip.Addr{}, action, on); d.Allowed != strings.Contains(word,
					strings.ToUpper(action.String())) {
					t.Fatalf("%v on %v: %+v with\n%s", action, on, d, text)
				}
			}
		}
	}
}

var namesALine = regexp.MustCompile(`^f:[1-9][0-9]*: `)

func FuzzReadPlain(f *testing.F) {
	f.Add([]byte(sampleFile(f)), false)
	f.Add([]byte("accounts: [{accessKey: a, secretKey: 01, topicPerms: &x ['*=pub', '%RETRY%g=SUB'], groupPerms: *x}]"),
		true)
	f.Fuzz(func(t *testing.T, data []byte, asWritten bool) {
		all, err := ReadPlain("f", data, asWritten)
		if err != nil {
			if !errors.Is(err, ErrFile) || !namesALine.MatchString(err.Error()) {
				t.Fatal(err)
			}
			return
		}
		valid(t, all)
	})
}

// valid fails the test unless a cluster would take the accounts.
func valid(t *testing.T, all *Accounts) {
	_, _, err := new(rights.Document).Change(func(d *rights.Document) (err error) {
		for _, a := range all.List {
			err = errors.Join(err, d.Add(a.Account))
			if a.PlainSecret == "" {
				t.Errorf("%s has no secret", a.Name)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
