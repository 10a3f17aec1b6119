package receipt

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"os"
	"strings"
	"testing"
)

var example = Receipt{
	Broker: "b", Group: "G", Topic: "T", QueueID: 3, QueueOffset: 10, Position: 1000, Epoch: 2, Attempt: 1, Delivery: 9,
}

func TestFormatPage(t *testing.T) {
	page, err := os.ReadFile("FORMAT.md")
	_, text, _ := strings.Cut(string(page), "```hex")
	text, _, _ = strings.Cut(text, "```")
	raw, _ := hex.DecodeString(strings.Join(strings.Fields(text), ""))
	handle := base64.RawURLEncoding.EncodeToString(raw)
	if err != nil || handle != example.Handle(7) {
		t.Fatalf("the page has %s, want %s (%v)", handle, example.Handle(7), err)
	}
	if r, err := Parse(handle); err != nil || !r.SealedBy(7) || r.SealedBy(8) {
		t.Errorf("%+v, %v", r, err)
	}
}

// FuzzParse: what is parsed survives a round trip, and only the example has a valid seal.
func FuzzParse(f *testing.F) {
	good := example.Handle(7)
	for i := range len(good) + 1 {
		f.Add(good[:i])
	}
	f.Add("0 1700000000000 60000 0 0 broker-a 3 10 1000")
	f.Fuzz(func(t *testing.T, handle string) {
		r, err := Parse(handle)
		if errors.Is(err, ErrInvalid) {
			return
		}
		again, err := Parse(r.Handle(7))
		again.seal = r.seal
		if err != nil || again != r || r.SealedBy(7) && r.Handle(7) != good {
			t.Errorf("%+v, %+v, %v", r, again, err)
		}
	})
}
