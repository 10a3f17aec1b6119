package replica

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

func encodeRecord(r *record) []byte {
	var raw bytes.Buffer
	w := bufio.NewWriter(&raw)
	r.freeze()(w)
	w.Flush()
	return raw.Bytes()
}

// exampleFile writes the snapshot of FORMAT.md.
func exampleFile(t testing.TB) (folder, commandID) {
	id := commandID(append([]byte{7: 5}, bytes.Repeat([]byte{0xAA}, 16)...))
	applied := newRecord(formatLimits)
	applied.add(appliedCommand{id: id, index: 6, result: []byte("r")})
	d := folder{fs: memfs.New(), dir: "/", limit: 1 << 20}
	_, err := d.write(ledger.Position{Next: 8, GroupID: 9}, false, func(w *bufio.Writer) error {
		applied.freeze()(w)
		return w.WriteByte('s')
	})
	testkit.Must(t, err)
	return d, id
}

func TestFormatPage(t *testing.T) {
	d, id := exampleFile(t)
	file, err := d.openChecked(7)
	testkit.Must(t, err)
	defer file.Close()
	tie := token(bytes.Repeat([]byte{0xBB}, 16))
	upgraded := newRecord(formatLimits)
	upgraded.upgrade()
	upgraded.add(appliedCommand{id: id, index: 6, result: []byte("r")})
	var want []string
	for _, raw := range [][]byte{
		command{id, []byte("c")}.encode(), mark{token: tie, previous: unconditional}.encode(), part{token: tie}.encode(),
		end{token: tie, mark: 7, size: file.size, sum: file.sum}.encode(), testkit.ReadFile(t, d.fs, d.path(7)),
		batch{released: []commandID{id}, commands: []command{{id, []byte("d")}}}.encode(0),
		encodeRecord(upgraded), checksum{7, upgraded.sum}.encode(),
	} {
		want = append(want, hex.EncodeToString(raw))
	}
	page, err := os.ReadFile("FORMAT.md")
	testkit.Must(t, err)
	_, text, _ := strings.Cut(string(page), "```hex")
	text, _, _ = strings.Cut(text, "```")
	if strings.Join(strings.Fields(text), "") != strings.Join(want, "") {
		t.Errorf("the page must have:\n%s", strings.Join(want, "\n"))
	}
}

func TestAFileWithAnyWrongByteIsRefused(t *testing.T) {
	d, _ := exampleFile(t)
	good := testkit.ReadFile(t, d.fs, d.path(7))
	for i := range good {
		changed := bytes.Clone(good)
		changed[i] ^= 1
		for _, bad := range [][]byte{changed, good[:i]} {
			testkit.WriteFile(t, d.fs, d.path(7), bad)
			if _, err := d.openChecked(7); !errors.Is(err, errDamaged) {
				t.Fatalf("byte %d of %d: %v", i, len(bad), err)
			}
		}
	}
}

// A record that is restored at random moments must decide as one that never is, and must let no id through twice.
func TestTheRecordAppliesEachIDOnceAndStaysBounded(t *testing.T) {
	limits := recordLimits{commands: 8, resultBytes: 40}
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		steady, restored := newRecord(limits), newRecord(limits)
		var ids []commandID
		results := map[commandID][]byte{}
		for index := range int64(300) {
			if len(ids) == 0 || random.IntN(2) == 0 {
				ids = append(ids, newCommandID(index))
			}
			id := ids[max(0, len(ids)-1-random.IntN(12))]
			got, settled := steady.lookUp(id)
			other, otherSettled := restored.lookUp(id)
			first, applied := results[id]
			switch {
			case settled != otherSettled || !errors.Is(got.err, other.err) || !bytes.Equal(got.result, other.result):
				t.Fatalf("seed %d, index %d: %v, but %v after a restore", seed, index, got, other)
			case applied && !settled, settled && got.err == nil && (!applied || !bytes.Equal(first, got.result)):
				t.Fatalf("seed %d, index %d: %v for a command with the result %v", seed, index, got, first)
			case settled && !applied && index-id.earliest() < int64(limits.commands)-1:
				t.Fatalf("seed %d, index %d: a recent id is refused", seed, index)
			case !settled:
				results[id] = bytes.Repeat([]byte{byte(index)}, random.IntN(1+random.IntN(50)))
				for _, r := range []*record{steady, restored} {
					r.add(appliedCommand{id: id, index: index, result: results[id]})
				}
			}
			if index >= int64(seed)*10 { // Format 2 begins, and commands without ids come and go.
				passing := newCommandID(index)
				for _, r := range []*record{steady, restored} {
					r.upgrade()
					r.add(appliedCommand{id: passing, index: index})
					r.release(passing)
				}
			}
			if len(steady.byID) > limits.commands || steady.classes[0].bytes > limits.resultBytes ||
				max(len(steady.commands), len(steady.classes[0].commands)) > 3*limits.commands || steady.sum != restored.sum {
				t.Fatalf("seed %d, index %d: %+v", seed, index, steady)
			}
			if random.IntN(5) == 0 {
				var err error
				restored, err = readRecord(bytes.NewReader(encodeRecord(restored)), limits)
				testkit.Must(t, err)
			}
		}
	}
}

func TestLargeResultsEraseNoSmallerOnes(t *testing.T) {
	r := newRecord(formatLimits)
	r.upgrade()
	add := func(size int) commandID {
		id := newCommandID(0)
		r.add(appliedCommand{id: id, result: make([]byte, size)})
		return id
	}
	sizes := map[commandID]int{add(10): 10, add(100 << 10): 100 << 10, add(1 << 20): 1 << 20}
	first, second := add(17<<20), add(17<<20)
	sizes[first], sizes[second] = 0, 17<<20
	restored, err := readRecord(bytes.NewReader(encodeRecord(r)), formatLimits)
	testkit.Must(t, err)
	for id, size := range sizes {
		if got, _ := restored.lookUp(id); len(got.result) != size || (size == 0) != errors.Is(got.err, ErrForgotten) {
			t.Errorf("a result has %d bytes and the error %v, want %d bytes", len(got.result), got.err, size)
		}
	}
}

// FuzzDecode checks that whatever is decoded is encoded to the same bytes.
func FuzzDecode(f *testing.F) {
	d, id := exampleFile(f)
	f.Add(batch{traceParent: "parent", released: []commandID{id}, commands: []command{{id, []byte("c")}}}.encode(0))
	file := testkit.ReadFile(f, d.fs, d.path(7))
	for size := range file {
		f.Add(file[:size])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		check := func(again []byte) {
			if !bytes.Equal(again, body) {
				t.Errorf("%x became %x", body, again)
			}
		}
		if c, ok := decodeCommand(body); ok {
			check(c.encode())
		}
		if b, ok := decodeBatch(body); ok {
			check(b.encode(0))
		}
		if c, ok := decodeChecksum(body); ok {
			check(c.encode())
		}
		if m, ok := decodeMark(body); ok {
			check(m.encode())
		}
		if p, ok := decodePart(body); ok {
			check(p.encode())
		}
		if e, ok := decodeEnd(body); ok {
			check(e.encode())
		}
		limits := recordLimits{commands: 8, resultBytes: 40}
		if r, err := readRecord(bytes.NewReader(body), limits); err == nil {
			if _, err := readRecord(bytes.NewReader(encodeRecord(r)), limits); err != nil {
				t.Error(err)
			}
		}
	})
}
