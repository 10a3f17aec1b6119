package cli

import (
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client/clienttest"
)

func TestALongFlagMayHaveOneDash(t *testing.T) {
	for line, want := range map[string]string{
		"put -topic orders hello":           "put --topic orders hello",
		"-timeout 5s send -tag=a -t orders": "--timeout 5s send --tag=a -t orders",
		"offset lag -group g -ojson":        "offset lag --group g -ojson",
		"put -torders -qt -topic":           "put -torders -qt -topic",
		"put --tag -topic -- -topic":        "put --tag -topic -- -topic",
		"get -t t -from -5":                 "get -t t --from -5",
		"put -ttopic x":                     "put -ttopic x",
		"put -topc orders":                  "tandemctl put has no flag -topc; did you mean --topic?",
	} {
		a := &app{env: func(string) string { return "" }}
		args, err := withTwoDashes(a.root(), strings.Fields(line))
		got := strings.Join(args, " ")
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func FuzzWithTwoDashes(f *testing.F) {
	f.Add("put -topic orders - -= --")
	root := (&app{env: func(string) string { return "" }}).root()
	f.Fuzz(func(t *testing.T, line string) {
		given := strings.Split(line, " ")
		args, _ := withTwoDashes(root, given)
		for i, arg := range args {
			if arg != given[i] && arg != "-"+given[i] {
				t.Errorf("%q has become %q", given[i], arg)
			}
		}
	})
}

func TestTheWordsOfOtherTools(t *testing.T) {
	s := clienttest.Start(t, clienttest.Options{})
	for _, tc := range []struct {
		line, says string
		code       int
	}{
		{"produce -topic demo hello", "PUT_OK", exitOK},
		{"get --topic demo --from earliest", "hello", exitOK},
		{"publish --topic demo", `there is no command "publish"`, exitUsage},
		{"topic crate x --queues 2", `did you mean "create"`, exitUsage},
		{"status --addr 127.0.0.1:1", "the other nodes may still serve", exitFailed},
		{"topic list --addr 127.0.0.1:1", "the other nodes may still serve", exitFailed},
	} {
		r := ctl(t, s.Addr(), "", strings.Fields(tc.line)...)
		if r.code != tc.code || !strings.Contains(r.out+r.err, tc.says) {
			t.Errorf("%s: %+v", tc.line, r)
		}
	}
}
