package record

import (
	"math/rand/v2"
	"net/netip"
	"testing"
)

func TestACheckThatSkipsTheBodyFindsAllOtherDamage(t *testing.T) {
	random, host := rand.New(rand.NewPCG(1, 2)), netip.MustParseAddrPort("127.0.0.1:1")
	for _, size := range []int{0, 1, 2, 3, 100, 101, 600, 601, 602, 70_000} {
		body := make([]byte, size)
		for i := range body {
			body[i] = byte(random.Uint32())
		}
		props := AppendProperty(nil, "region", "eu")
		rec := Append(nil, &Draft{Topic: "T", Body: body, BornHost: host, StoreHost: host, Properties: props}, true)
		Stamp(rec, 1, 2, 3)
		var v View
		if err := Decode(rec, &v); err != nil {
			t.Fatal(err)
		}
		bodyEnd := v.bodyEnd(rec)
		for i := range rec {
			inBody := bodyEnd-size <= i && i < bodyEnd
			if inBody && i != bodyEnd-1 {
				continue
			}
			rec[i] ^= 4
			if _, _, err := Check(rec, 2, CheckOptions{CRC: true, SkipBody: true}); (err == nil) != inBody {
				t.Errorf("a body of %d bytes, and damage at byte %d: %v", size, i, err)
			}
			rec[i] ^= 4
		}
	}
}
