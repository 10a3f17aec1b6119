package cli

import (
	"bytes"
	"compress/zlib"
	"testing"

	"github.com/tandemlog/tandem/services/internal/process/programtest"
)

func TestABodyIsShownAsSentOrMarkedAsCompressed(t *testing.T) {
	s := newStage(t, programtest.BinDir(t, "broker"), []int{1})
	s.topic("packed")
	var packed bytes.Buffer
	w := zlib.NewWriter(&packed)
	w.Write(bytes.Repeat([]byte("ab"), 4096))
	w.Close()
	var id string
	for _, body := range []string{packed.String(), "damaged"} {
		m := text("packed", "t", body)
		m.SysFlag = 1
		id = s.put(0, m)
	}
	s.kill(0, 2, "g", "packed")
	for _, command := range []string{"get -t packed --queue 0", "consume -t packed -g other --max 2", "dlq list -g g"} {
		s.run(command, exitOK, "abababababab", "(compressed) damaged")
	}
	s.run("dlq show -g g "+id, exitOK, "(compressed) damaged")
	s.run("dlq show -g g --raw "+id, exitOK, "stays compressed")
}
