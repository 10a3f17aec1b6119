package main

import (
	"bytes"
	"compress/zlib"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

func TestACompressedDeadLetterIsCounted(t *testing.T) {
	body := []byte("fifo fifo-python3 90 poison 0 " + strings.Repeat("x", 40<<10))
	var packed bytes.Buffer
	w := zlib.NewWriter(&packed)
	w.Write(body)
	w.Close()
	f := facts{dead: map[inGroup]bool{}, ends: map[place]int64{}}
	f.add(&client.StoredMessage{
		Message: &client.Message{Topic: "%DLQ%g", Body: packed.Bytes(), SysFlag: record.SysFlagCompressed},
	})
	if !f.dead[inGroup{"g", identify(body)}] {
		t.Errorf("the dead letters are %v", f.dead)
	}
}
