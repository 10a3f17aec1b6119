package object

import (
	"bytes"
	"compress/gzip"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

var (
	epoch   = epochs.Key{Number: 3, ID: 0xcd}
	history = epochs.History{{Epoch: 1, ID: 0xab}, epoch.EntryAt(4096)}
	point   = Point{FileSize: 4096, Starts: []Start{{"T", 1, 7}}, Tables: map[string][]byte{"topics.json": []byte("{}")}}
)

var expired = archive.Expired{
	Segments: []archive.Name{{Kind: archive.KindExpired, Range: archive.Range{To: 4096}, Epoch: epoch}},
	Topics:   map[int64]map[string]int64{0: {"T": 100}}, Points: 9,
}

func nameOf(kind archive.Kind, from, size int) archive.Name {
	return archive.Name{Kind: kind, Range: archive.Range{From: int64(from), To: int64(from + size)}, Epoch: epoch, Time: 9}
}

func exampleIndex(t testing.TB) (archive.Name, Index) {
	t.Helper()
	log := record.Append(nil, &record.Draft{Topic: "T", QueueID: 1, Body: []byte("x")}, false)
	record.Stamp(log, 7, 4096, 100)
	log = record.AppendBlank(log, record.BlankSize)
	x, _ := pack(t, log, 4096, 0)
	return nameOf(archive.KindIndex, 4096, len(log)), x
}

func TestTheExamplesOfTheFormat(t *testing.T) {
	page, err := os.ReadFile("FORMAT.md")
	if err != nil {
		t.Fatal(err)
	}
	z, err := gzip.NewReader(bytes.NewReader(point.Encode()))
	if err != nil {
		t.Fatal(err)
	}
	plain, _ := io.ReadAll(z)
	_, x := exampleIndex(t)
	for name, body := range map[string][]byte{
		"epoch": EncodeHistory(history), "point": plain, "index": x.Encode(), "expired": EncodeExpired(expired),
	} {
		_, text, _ := strings.Cut(string(page), "```hex "+name+"\n")
		text, _, _ = strings.Cut(text, "```")
		if got := hex.EncodeToString(body); got != strings.Join(strings.Fields(text), "") {
			t.Errorf("the %s is %s", name, got)
		}
	}
	const tail = "tandem-archive 1 tail 4096 4098 3 00000000000000cd 9\nab"
	const sum = "74076efebc28e0cbae02f3eeaab78810" // from xxhsum -H2
	o := new(Buffers).Seal(nameOf(archive.KindTail, 4096, 2), []byte("ab"))
	if string(o.Data) != tail || hex.EncodeToString(o.Name.Sum[:]) != sum {
		t.Errorf("a tail is %q, with the sum %x", o.Data, o.Name.Sum)
	}
}

func TestAnObjectMustMatchItsName(t *testing.T) {
	o := new(Buffers).Seal(nameOf(archive.KindTail, 10, 4), []byte("abcd"))
	if body, err := o.Body(); string(body) != "abcd" || err != nil {
		t.Fatalf("%q, %v", body, err)
	}
	moved := o
	moved.Name.Range = archive.Range{From: 14, To: 18}
	bad := []Object{moved, new(Buffers).Seal(nameOf(archive.KindTail, 10, 5), []byte("abcd"))}
	for i := range o.Data {
		flipped := bytes.Clone(o.Data)
		flipped[i] ^= 1
		bad = append(bad, Object{o.Name, o.Data[:i]}, Object{o.Name, flipped})
	}
	for _, o := range bad {
		if _, err := o.Body(); !errors.Is(err, ErrDamaged) {
			t.Errorf("%q: %v", o.Data, err)
		}
	}
}

func TestBodiesAreReadBack(t *testing.T) {
	same := func(got, want any, err error) {
		t.Helper()
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	}
	h, err := ParseHistory(EncodeHistory(history))
	same(h, history, err)
	full := point
	full.Accounts, full.Notes = []byte("accounts"), Notes{OffsetsTime: 1, Keep: 2, Previous: 3}
	p, err := ParsePoint(full.Encode())
	same(p, full, err)
	names := []archive.Name{nameOf(archive.KindTail, 1, 2), nameOf(archive.KindPoint, 3, 4)}
	marked, err := ParseMark(EncodeMark(names))
	same(marked, names, err)
	n, x := exampleIndex(t)
	index, err := ParseIndex(n, x.Encode())
	same(index, x, err)
	upgraded := expired
	upgraded.Unrecorded = archive.Unrecorded{Epoch: 1, Time: 2, Below: 3, Keep: 4, Topics: map[string]int64{"U": 5}}
	e, err := ParseExpired(EncodeExpired(upgraded))
	same(e, upgraded, err)
}

// FuzzParse gives each parser the same bytes. What one accepts must be written in the same way again.
func FuzzParse(f *testing.F) {
	n, x := exampleIndex(f)
	for _, body := range [][]byte{
		EncodeHistory(history), EncodeMark([]archive.Name{n}), x.Encode(), point.Encode(), EncodeExpired(expired),
	} {
		for size := len(body); size >= 0; size -= 5 {
			f.Add(body[:size])
		}
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		check := func(err error, encode func() []byte) {
			if err != nil && !errors.Is(err, ErrDamaged) || err == nil && !bytes.Equal(encode(), body) {
				t.Errorf("%x: %v", body, err)
			}
		}
		h, err := ParseHistory(body)
		check(err, func() []byte { return EncodeHistory(h) })
		names, err := ParseMark(body)
		check(err, func() []byte { return EncodeMark(names) })
		_, err = ParseExpired(body)
		check(err, func() []byte { return body })
		var zipped bytes.Buffer
		w, _ := gzip.NewWriterLevel(&zipped, gzip.HuffmanOnly)
		w.Write(body)
		w.Close()
		for _, data := range [][]byte{body, zipped.Bytes()} {
			_, err = ParsePoint(data)
			check(err, func() []byte { return body })
		}
		x, err := ParseIndex(n, body)
		check(err, func() []byte { return body })
		for _, part := range x {
			for _, p := range part.Packs {
				_, _, err := p.FindBlock(body, n.From)
				check(err, func() []byte { return body })
				blocks, _ := p.Blocks()
				for _, b := range blocks {
					b.scatter(body, make([]byte, n.To-n.From), n.From)
				}
			}
		}
	})
}
