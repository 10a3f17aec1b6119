package cli

import (
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client/clienttest"
)

func TestGetByKey(t *testing.T) {
	s := clienttest.Start(t, clienttest.Options{})
	for _, body := range []string{"a1", "b2", "a3", "a4", "a5"} {
		if r := ctl(t, s.Addr(), "", "put", "-t", "demo", "--key", body[:1], body); r.code != exitOK {
			t.Fatalf("%+v", r)
		}
	}
	for args, want := range map[string]struct {
		code int
		text string
	}{
		"-t demo --key a --raw":                 {exitOK, "a5\na4\na3\na1\n"},
		"-t demo --key a --max 3":               {exitOK, "a3\nolder messages match too"},
		"-t demo --key a --since 1h":            {exitOK, "no message matches"},
		"-t demo --key a --until 1970-01-01":    {exitOK, "no message matches"},
		"-t demo --id a":                        {exitOK, "no message matches"},
		"-t dmeo --key a":                       {exitFailed, `did you mean "demo"`},
		"--key a":                               {exitUsage, "--topic is missing"},
		"-t demo --since 1h":                    {exitOK, "no message matches"},
		"-t demo --since 1h --from 3":           {exitUsage, "--from does not go"},
		"-t demo --key=":                        {exitUsage, "with a value"},
		"--since 1h":                            {exitUsage, "--topic is missing"},
		"-t demo --key a --id b":                {exitUsage, "exclude each other"},
		"-t demo --key a --queue 1":             {exitUsage, "--queue does not go"},
		"-t demo --key a --since noon":          {exitUsage, "is not a time"},
		"-t demo --key a --since 1h --until 2h": {exitUsage, "is before"},
	} {
		r := ctl(t, s.Addr(), "", strings.Fields("get "+args)...)
		if r.code != want.code || !strings.Contains(r.out+r.err, want.text) {
			t.Errorf("get %s: %+v", args, r)
		}
	}
}
