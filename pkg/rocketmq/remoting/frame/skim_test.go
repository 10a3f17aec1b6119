package frame

import (
	"bufio"
	"bytes"
	"io"
	"reflect"
	"testing"
)

func FuzzSkimFindsWhatAnAnswerNeeds(f *testing.F) {
	f.Add(`a "text" with {[\ and ü`, `\"},"opaque":1,"x":{"`+"\x01", int32(-7), false)
	f.Add("", "]}\\", int32(1<<30), true)
	f.Fuzz(func(t *testing.T, remark, value string, opaque int32, inBinary bool) {
		want := Command{Code: 310, Language: Go, Version: 407, Opaque: opaque, Flag: FlagOneWay}
		if inBinary {
			want.Encoding = Binary
		}
		sent := want
		sent.Remark, sent.Fields = remark, map[string]string{"i": value, "opaque": "3"}
		b := append(Append(nil, &sent, 4), "bodynext"...)
		p, err := ParsePrefix(b, len(b))
		if err != nil {
			t.Fatal(err)
		}
		in := bufio.NewReader(bytes.NewReader(b))
		got, err := Skim(in, p)
		if rest, _ := io.ReadAll(in); err != nil || !reflect.DeepEqual(*got, want) || string(rest) != "next" {
			t.Errorf("%+v, %v, and %q is left; want %+v", got, err, rest, want)
		}
	})
}

func FuzzSkimOfAnyBytes(f *testing.F) {
	f.Add([]byte(`}}{"code":1,"extFields":{"a":"b`), false)
	f.Add([]byte{0, 1, 2}, true)
	f.Fuzz(func(t *testing.T, header []byte, inBinary bool) {
		p := Prefix{Header: len(header)}
		if inBinary {
			p.Encoding = Binary
		}
		in := bufio.NewReader(io.MultiReader(bytes.NewReader(make([]byte, PrefixSize)), bytes.NewReader(header)))
		if c, err := Skim(in, p); err == nil && (c.Fields != nil || c.Remark != "" || in.Buffered() > 0) {
			t.Errorf("%+v is kept, and %d bytes are left", c, in.Buffered())
		}
	})
}
