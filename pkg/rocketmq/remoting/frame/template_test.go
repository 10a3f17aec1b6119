package frame

import (
	"bytes"
	"strconv"
	"testing"
)

func FuzzTemplateWritesWhatAppendWrites(f *testing.F) {
	for present := range byte(16) {
		f.Add(present, int32(0), int64(7), "", "7F00000100002A9F")
		f.Add(present, int32(-19), int64(-1<<63), `,"opaque":0`, "a \"text\" with \\, ü, \x01, \x7f and \xff")
	}
	f.Fuzz(func(t *testing.T, present byte, code int32, n int64, remark, text string) {
		c := Command{Code: code, Language: Language(code), Version: 479, Opaque: int32(n), Flag: 1, Remark: remark}
		if present&8 != 0 {
			c.Fields = map[string]string{"constant": text}
		}
		fields := []Field{{"number", strconv.FormatInt(n, 10)}, {"text" + remark, text}, {"bytes", text}}
		template := NewTemplate(c, fields[0].Name, fields[1].Name, fields[2].Name)
		values := []Value{Number(n), Text(text), Bytes([]byte(text))}
		for i, field := range fields {
			if present>>i&1 != 0 {
				c.List = append(c.List, field)
			} else {
				values[i] = Value{}
			}
		}
		for _, c.Encoding = range []Encoding{JSON, Binary} {
			got := template.Append([]byte("before"), c.Encoding, c.Opaque, len(text), values...)
			if want := Append([]byte("before"), &c, len(text)); !bytes.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	})
}

var sendAnswer = NewTemplate(Command{Flag: FlagResponse, Version: 479, List: []Field{{"TRACE_ON", "true"}}},
	"msgId", "queueId", "queueOffset", "transactionId")

func appendSendAnswer(b []byte, e Encoding) []byte {
	const id = "7F00000100002A9F0000000000BC614E"
	var onStack [len(id)]byte
	copy(onStack[:], id)
	return sendAnswer.Append(b, e, 123456, 0, Bytes(onStack[:]), Number(3), Number(1234567), Text(id))
}

func TestTemplateAllocatesNothing(t *testing.T) {
	room := make([]byte, 0, 512)
	for _, e := range []Encoding{JSON, Binary} {
		if n := testing.AllocsPerRun(10, func() { appendSendAnswer(room, e) }); n > 0 {
			t.Errorf("encoding %d: %v allocations", e, n)
		}
	}
}

func BenchmarkTemplate(b *testing.B) {
	room := make([]byte, 0, 512)
	for b.Loop() {
		appendSendAnswer(room, JSON)
	}
}
