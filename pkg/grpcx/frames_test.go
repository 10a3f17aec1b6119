package grpcx

import (
	"bytes"
	"slices"
	"testing"

	"golang.org/x/net/http2"
)

// FuzzFrameScanner: however the bytes are split and whatever the payloads hold, exactly the resets are found.
func FuzzFrameScanner(f *testing.F) {
	f.Add([]byte("\x00\x00\x04\x03\x00\x00\x00\x00\x09 looks like a reset"), uint8(0))
	f.Add([]byte{}, uint8(200))
	f.Fuzz(func(t *testing.T, payload []byte, piece uint8) {
		wire := bytes.NewBufferString(http2.ClientPreface)
		frames, want := http2.NewFramer(wire, nil), []uint32{1, 70_001}
		for _, stream := range want {
			if frames.WriteData(5, false, payload) != nil || frames.WriteRSTStream(stream, http2.ErrCodeCancel) != nil {
				t.Skip("the payload is too large for a frame")
			}
		}
		var got []uint32
		scanner := frameScanner{skip: prefaceSize}
		for b := range slices.Chunk(wire.Bytes(), int(piece)+1) {
			scanner.scan(b, func(f frame) {
				if f.kind == frameReset && f.code == uint32(http2.ErrCodeCancel) {
					got = append(got, f.stream)
				}
			})
		}
		if !slices.Equal(got, want) {
			t.Errorf("resets of %v, want %v", got, want)
		}
		new(frameScanner).scan(payload, func(frame) {})
	})
}
