package wire

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"io"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
	"github.com/tandemlog/tandem/services/internal/datapath/consume"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
)

// rarely returns usual, or one time in eight one of the others.
func rarely[T any](r *rand.Rand, usual T, others ...T) T {
	if r.IntN(8) > 0 {
		return usual
	}
	return others[r.IntN(len(others))]
}

func randomHost(r *rand.Rand) netip.AddrPort {
	ip := rarely(r, "10.0.0."+Itoa(r.IntN(256)), "fd00::7", "::ffff:10.0.0.9")
	return netip.AddrPortFrom(netip.MustParseAddr(ip), uint16(r.Uint32()))
}

// randomRecord returns a record as Tandem or RocketMQ stores it.
func randomRecord(r *rand.Rand, gzipped []byte) []byte {
	nearlyFull := strings.Repeat("v", record.MaxProperties-100+r.IntN(60))
	props := record.AppendProperty(nil, "n", Itoa(r.IntN(4)))
	props = record.AppendProperty(props, "long", rarely(r, "v", nearlyFull))
	rec := record.Append(nil, &record.Draft{
		Topic: rarely(r, "orders", strings.Repeat("t", 200)), QueueID: r.Int32N(8), Flag: r.Int32(),
		SysFlag: rarely(r, 0, record.SysFlagCompressed, 0x301), BornTimestamp: r.Int64(), ReconsumeTimes: r.Int32(),
		BornHost: randomHost(r), StoreHost: randomHost(r), PreparedTransactionOffset: r.Int64(),
		Body:       rarely(r, bytes.Repeat([]byte{byte(r.Uint32())}, r.IntN(300)), nil, gzipped),
		Properties: rarely(r, props, nil, props[:len(props)-1]),
	}, r.IntN(4) > 0)
	record.Stamp(rec, r.Int64(), r.Int64(), r.Int64())
	return rec
}

// inOneBuffer lays records out as the storage of the same process does.
func inOneBuffer(records [][]byte, views []record.View, room consume.Padding) consume.ReadResult {
	buffer, starts := bytes.Repeat([]byte{0xff}, room.Front), []int{}
	for i, rec := range records {
		starts = append(starts, len(buffer))
		gap := max(0, record.PatchedSize(&views[i], room.PerRecord)-len(rec))
		buffer = append(append(buffer, rec...), bytes.Repeat([]byte{0xff}, gap)...)
	}
	got := consume.ReadResult{GetResponse: &storagev1.GetResponse{}, Buffer: &buffer}
	for i, at := range starts {
		got.Records = append(got.Records, buffer[at:at+len(records[i])])
	}
	return got
}

func TestPatchingAndEncodingGiveTheSameBytes(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	var gzipped bytes.Buffer
	w := gzip.NewWriter(&gzipped)
	w.Write(bytes.Repeat([]byte("text"), 100))
	w.Close()
	const rounds = 2000
	stayed := 0
	for seed := range uint64(rounds) {
		r := rand.New(rand.NewPCG(seed, 0))
		settings := RecordEncoder{StoreHost: randomHost(r), addedProperties: AddedProperties("c")}
		settings.OnlyIPv4 = r.IntN(2) == 0
		want := settings
		records := make([][]byte, 1+r.IntN(4))
		views := make([]record.View, len(records))
		for i := range records {
			records[i] = randomRecord(r, gzipped.Bytes())
			if err := record.Decode(records[i], &views[i]); err != nil {
				t.Fatal(err)
			}
			want.appendRecord(&views[i])
		}
		overGRPC := consume.ReadResult{GetResponse: &storagev1.GetResponse{Records: records}}
		for _, got := range []consume.ReadResult{overGRPC, inOneBuffer(records, views, settings.BufferPadding())} {
			e := settings
			body, buffer, count, err := e.EncodePullBody(got)
			if err != nil || count != len(records) || !bytes.Equal(body, want.out) {
				t.Fatalf("seed %d: %d records, want %d, %v:\n%.600x\n%.600x",
					seed, count, len(records), err, body, want.out)
			}
			if buffer != nil && !bytes.Equal((*buffer)[transport.HeaderRoom:transport.HeaderRoom+len(body)], body) {
				t.Fatalf("seed %d: the buffer does not have the body", seed)
			}
			if buffer != nil && buffer == got.Buffer {
				stayed++
			}
		}
	}
	if stayed < rounds/2 || stayed > rounds*9/10 {
		t.Errorf("%d of %d answers were only patched; the test needs many of both kinds", stayed, rounds)
	}
}

func TestGzipBecomesZlib(t *testing.T) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	w.Write([]byte("text"))
	w.Close()
	body, flag := gzipToZlib(packed.Bytes(), 1)
	r, err := zlib.NewReader(bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(r); err != nil || string(text) != "text" || flag != 1 {
		t.Errorf("%q, flag %d, %v", text, flag, err)
	}
	if body, flag := gzipToZlib(packed.Bytes()[:12], 1); len(body) != 12 || flag != 0 {
		t.Errorf("a broken body is %q, flag %d", body, flag)
	}
}
