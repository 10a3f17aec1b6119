package outlet_test

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/service/outlet"
)

func note(n int64) []byte { return fmt.Appendf(nil, "%d dropped\n", n) }

// TestWritesWithoutAReader: no Write waits; once somebody reads, the lines come in order, and one says how many are missing.
func TestWritesWithoutAReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe() // takes nothing that is not read
		o := outlet.New(w, note)
		line := strings.Repeat("x", 1000)
		const lines = 2000
		for i := range lines {
			if n, err := fmt.Fprintf(o, "%06d %s\n", i, line); n != 1008 || err != nil {
				t.Fatal(n, err)
			}
			synctest.Wait()
		}
		began := time.Now()
		o.Flush(time.Second)
		if took := time.Since(began); took != time.Second {
			t.Errorf("flushed in %v", took)
		}
		o.Last()
		fmt.Fprintln(o, "the last word")

		var got bytes.Buffer
		read := make(chan struct{})
		go func() { defer close(read); _, _ = io.Copy(&got, r) }()
		o.Flush(time.Second)
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		<-read
		all := strings.Split(strings.TrimSuffix(got.String(), "\n"), "\n")
		kept := len(all) - 2
		if kept < 100 || o.Dropped() != int64(lines-kept) || all[kept] != fmt.Sprintf("%d dropped", lines-kept) || all[kept+1] != "the last word" {
			t.Fatalf("%d lines, %d dropped, the end is %q", len(all), o.Dropped(), all[max(0, kept-1):])
		}
		for i, l := range all[:kept] {
			if l != fmt.Sprintf("%06d %s", i, line) {
				t.Fatalf("line %d is %.10q", i, l)
			}
		}
	})
}
