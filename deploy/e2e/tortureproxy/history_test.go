package main

import (
	"bytes"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
)

func TestJudge(t *testing.T) {
	const two = "1 j sent fifo 1\n1 j sent fifo 2\n"
	type found struct{ lost, disordered, repeats, calmRepeats int }
	for text, want := range map[string]found{
		two + "2 j fifo fifo 1\n2 p fifo fifo 2\n":                               {},
		two + "2 j fifo fifo 2\n2 p fifo fifo 1\n":                               {disordered: 1},
		two + "2 j fifo fifo 1\n2 j fifo fifo 2\n3 p fifo fifo 1\n":              {repeats: 1, calmRepeats: 1},
		"1 j sent fifo 1\n60000 j fifo fifo 1\n99000 j fifo fifo 1\n":            {repeats: 1},
		"1 j failed fifo 1\n1 j sent fifo 2\n2 j fifo fifo 2\n2 j fifo fifo 1\n": {},
		"1 j sent normal 1\n2 j push normal 1\n":                                 {lost: 1},
	} {
		var file bytes.Buffer
		h := newHistory(&file)
		for _, b := range []byte(text) { // a line may be read before it is complete
			file.WriteByte(b)
			h.read()
		}
		v := h.judge(cluster.Spans{{From: time.UnixMilli(60000), To: time.UnixMilli(61000)}})
		if got := (found{len(v.lost), len(v.disordered), v.repeats, v.calmRepeats}); got != want || h.err != nil {
			t.Errorf("%s%+v, %v; want %+v", text, got, h.err, want)
		}
	}
}
