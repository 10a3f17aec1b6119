package filter

import (
	"errors"
	"maps"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// testdata/Judge.java says what the file is.
func TestVerdictsAreRocketMQs(t *testing.T) {
	b, err := os.ReadFile("testdata/rocketmq.txt")
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(b)), "\n")
	for _, line := range lines[1:] {
		want, source, _ := strings.Cut(line, " ")
		s, err := Parse(source)
		got := []byte("refused")
		if err == nil {
			got = nil
			for pair := range strings.SplitSeq(lines[0], ";") {
				p := map[string]string{}
				p["a"], p["b"], _ = strings.Cut(pair, ",")
				maps.DeleteFunc(p, func(_, v string) bool { return v == "missing" })
				v := s.root.eval(message{properties: p})
				if encoded, whole := encode(p); whole && s.MatchEncoded(encoded) != v.is(true) {
					t.Errorf("%s: the encoded properties %q give another result", source, encoded)
				}
				got = append(got, map[kind]byte{null: 'N', failed: 'X', boolean: "FT"[v.i&1]}[v.kind])
			}
		}
		if string(got) != want {
			t.Errorf("%s: %s (%v), RocketMQ says %s", source, got, err, want)
		}
	}
}

func TestMatch(t *testing.T) {
	properties := map[string]string{"price": "10.5", "city": "杭州"}
	for source, want := range map[string]bool{
		"TAGS IN ('paid', 'sent') -- comment\n AND city = '杭州'": true,

		"tags = 'paid'":      false,
		"price > 0.0":        true,
		"price > 10 OR TRUE": false,
		"NOT (missing = 1)":  false,

		"city IN (" + strings.Repeat("'elsewhere', ", 20000) + "'杭州')":           true,
		strings.Repeat("(", 1000) + "TRUE" + strings.Repeat(" OR a = 1)", 1000):  true,
		strings.Repeat("a = --1 OR ", 5000) + "TRUE -- no line ends":             true,
		strings.Repeat("a = 1 OR ", 500) + "TRUE":                                true,
		strings.Repeat("-(", 45) + "a" + strings.Repeat(") BETWEEN 1 AND 2", 45): false,
	} {
		if s, err := Parse(source); err != nil || s.Match("paid", properties) != want {
			t.Errorf("%.60s: want %v; error %v", source, want, err)
		}
	}
}

func TestErrorsNameThePosition(t *testing.T) {
	for source, want := range map[string]string{
		"":                               "1: expected a property or a value, found the end",
		"a = '杭州' ;":                     "10: expected an operator or the end",
		"a NOT LIKE 'x%'":                `7: expected BETWEEN, IN, CONTAINS, STARTSWITH or ENDSWITH, found "LIKE"`,
		"a != 1":                         `3: expected an operator or the end, found "!"; write <>`,
		"a = 'x":                         "5: expected a property or a value, found a string that is not closed",
		"(a = 1":                         "7: expected )",
		"a IN (1)":                       "7: expected a string",
		"a > 'x'":                        "5: only numbers",
		"a = NULL":                       "5: NULL cannot",
		"a = 1 AND 2":                    "11: expected a condition",
		"a BETWEEN 2 AND 1":              "11: the lower bound",
		"a = 9223372036854775808":        "5: the number is too large",
		strings.Repeat("(", 5000):        "2001: more than 2000 levels",
		strings.Repeat("a=", 5000):       "4003: more than 2000 levels",
		strings.Repeat("a OR ", 40000):   "163841: more than 32768 operands",
		strings.Repeat(" ", MaxLength+1): "1048577: the selector is longer",
	} {
		if _, err := Parse(source); !errors.Is(err, ErrSelector) || !strings.Contains(err.Error(), "position "+want) {
			t.Errorf("%.40s: %v, want %s", source, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("a NOT BETWEEN -1 AND 2.5e1 or (TAGS in ('x''', 'y') AND b IS NOT NULL) /* c */", "3")
	f.Add("NOT (a <> TRUE) AND a STARTSWITH 't' OR a >= a", "true")
	f.Fuzz(func(t *testing.T, source, a string) {
		if Size(source) < len(source) {
			t.Fatal("the size is below the length")
		}
		s, err := Parse(source)
		if err != nil {
			if at, _ := strconv.Atoi(errdefs.As(err).Meta["position"]); at < 1 || at > len(source)+1 {
				t.Fatal(err)
			}
			return
		}
		again := &parser{lexer: newLexer(source)}
		again.scan()
		if again.or(); again.token.class != end {
			return // the text that is ignored may close the parenthesis
		}
		p := map[string]string{"a": a}
		if opposite, err := Parse("NOT (" + source + ")"); err == nil && s.Match(a, p) && opposite.Match(a, p) {
			t.Fatal("the selector and its negation both match")
		}
	})
}

// encode returns properties as a record has them, and whether it can have all of them.
func encode(properties map[string]string) (encoded []byte, whole bool) {
	for name, value := range properties {
		if value == "" {
			return nil, false
		}
		encoded = record.AppendProperty(encoded, name, value)
	}
	return encoded, true
}
