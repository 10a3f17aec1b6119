package frame

import (
	"bytes"
	"maps"
	"testing"
)

// usualHeaders are in the styles of the Java, Go and C++ clients.
var usualHeaders = []string{
	`{"code":310,"extFields":{"a":"producers","b":"orders","c":"TBW102","d":"4","e":"3","f":"0","g":"1798729753000",` +
		`"h":"0","i":"UNIQ_KEY\u00017F0000010C3818B4AAC29E6F0A2B0001\u0002WAIT\u0001true\u0002TAGS\u0001paid\u0002",` +
		`"j":"0","k":"false","m":"false","n":"broker-a"},"flag":0,"language":"JAVA","opaque":123456,` +
		`"serializeTypeCurrentRPC":"JSON","version":479}`,
	`{"code":10,"language":"GO","version":317,"opaque":-2147483648,"flag":0,"remark":"",` +
		`"extFields":{"properties":"订单\u0001\"a\/b\"\n","":"","a":"1","a":"2"}}`,
	`{"code":11,"extFields":{"queueId":0,"offset":-17,"batch":false},"language":"CPP","opaque":2147483647}` + "\n",
}

// checkCompact compares the two parsers of JSON, and the list with the map.
func checkCompact(t *testing.T, header []byte) {
	var compact, general Parser
	var got, want Command
	if !compact.parseCompact(header, &got) {
		return
	}
	err := general.parseJSON(header, &want)
	got.Fields, want.Fields = compact.Map(), general.Map()
	if err != nil || !equal(&got, &want) {
		t.Fatalf("%q: got %+v, want %+v, %v", header, got, want, err)
	}
	listed, found := Command{List: compact.ListIn([]Field{{"left", "over"}})}, map[string]string{}
	for _, f := range listed.List {
		found[f.Name] = listed.Field(f.Name)
	}
	if len(listed.List) != len(found) || !maps.Equal(found, want.Fields) {
		t.Fatalf("%q: got the list %q, want %q", header, listed.List, want.Fields)
	}
}

func FuzzCompactAgreesWithGeneral(f *testing.F) {
	for _, header := range usualHeaders {
		f.Add([]byte(header))
	}
	f.Add([]byte(`{"code":1,"extFields":{"a":"1"},"extFields":{"b":-0},"code":-0}`))
	f.Add([]byte(`{"code":1,"extFields":}}`))
	f.Add([]byte(`{"code":18446744073709551617}`))
	f.Fuzz(checkCompact)
}

func TestCompactAgreesAfterAChangeOfAnyByte(t *testing.T) {
	for _, header := range usualHeaders {
		for at := range len(header) {
			checkCompact(t, []byte(header[:at]))
			checkCompact(t, []byte(header[:at]+header[at+1:]))
			changed := []byte(header)
			for _, changed[at] = range []byte("\x00\x1f \"\\,:{}-.09e\x7f\x80\xff") {
				checkCompact(t, changed)
			}
		}
	}
}

func TestPlainLengthFindsEachSpecialByte(t *testing.T) {
	for c := range 256 {
		for at := range 19 {
			text, want := bytes.Repeat([]byte{'#'}, 19), 19
			if text[at] = byte(c); c < ' ' || c > '~' || c == '"' || c == '\\' {
				want = at
			}
			if got := plainLength(text); got != want {
				t.Fatalf("%q: got %d, want %d", text, got, want)
			}
		}
	}
}

func TestUsualHeadersTakeOnePassAndOneAllocation(t *testing.T) {
	for _, text := range usualHeaders {
		var p Parser
		var c Command
		if !p.parseCompact([]byte(text), &c) {
			t.Fatalf("%s is left to the general parser", text)
		}
		list := p.List()
		c.List = list
		for e, header := range map[Encoding][]byte{JSON: []byte(text), Binary: appendBinary(nil, &c)} {
			var err error
			n := testing.AllocsPerRun(10, func() { err, list = p.Parse(e, header, &c), p.ListIn(list) })
			if n > 1 || err != nil {
				t.Errorf("%q: %v allocations, %v", header, n, err)
			}
		}
	}
}

func BenchmarkParseSend(b *testing.B) {
	var p Parser
	var c Command
	var list []Field
	header := []byte(usualHeaders[0])
	b.Run("compact", func(b *testing.B) {
		for b.Loop() {
			p.Parse(JSON, header, &c)
			list = p.ListIn(list)
		}
	})
	b.Run("general", func(b *testing.B) {
		for b.Loop() {
			p.parseJSON(header, &c)
			list = p.List()
		}
	})
}
