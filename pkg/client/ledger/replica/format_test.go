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
	r.writeTo(w)
	w.Flush()
	return raw.Bytes()
}

// exampleFile writes the snapshot of FORMAT.md.
func exampleFile(t testing.TB) (folder, commandID) {
	id := commandID(append([]byte{7: 5}, bytes.Repeat([]byte{0xAA}, 16)...))
	applied := newRecord(formatLimits)
	applied.add(appliedCommand{id: id, index: 6, result: []byte("r")})
	d := folder{fs: memfs.New(), dir: "/", limit: 1 << 20}
	_, err := d.write(ledger.Position{Next: 8, GroupID: 9}, func(w *bufio.Writer) error {
		applied.writeTo(w)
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
	var want []string
	for _, raw := range [][]byte{
		encodeCommand(id, []byte("c")), mark{token: tie, previous: unconditional}.encode(), part{token: tie}.encode(),
		end{token: tie, mark: 7, size: file.size, sum: file.sum}.encode(), testkit.ReadFile(t, d.fs, d.path(7)),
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
			case settled && !applied && index-id.earliest() < int64(limits.commands):
				t.Fatalf("seed %d, index %d: a recent id is refused", seed, index)
			case !settled:
				results[id] = bytes.Repeat([]byte{byte(index)}, random.IntN(1+random.IntN(50)))
				steady.add(appliedCommand{id, index, results[id]})
				restored.add(appliedCommand{id, index, results[id]})
			}
			if len(steady.numbers) > limits.commands || steady.resultBytes > limits.resultBytes {
				t.Fatalf("seed %d: %d commands, %d bytes", seed, len(steady.numbers), steady.resultBytes)
			}
			if random.IntN(5) == 0 {
				var err error
				restored, err = readRecord(bytes.NewReader(encodeRecord(restored)), limits)
				testkit.Must(t, err)
			}
		}
	}
}

// FuzzDecode checks that whatever is decoded is encoded to the same bytes.
func FuzzDecode(f *testing.F) {
	d, _ := exampleFile(f)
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
		if id, command, ok := decodeCommand(body); ok {
			check(encodeCommand(id, command))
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
