package proxyfaults

import (
	"bytes"
	"compress/zlib"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/steady"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

func TestACompressedDeadLetterIsCounted(t *testing.T) {
	body := []byte("fifo fifo-python3 90 poison 0 " + strings.Repeat("x", 40<<10))
	var packed bytes.Buffer
	w := zlib.NewWriter(&packed)
	w.Write(body)
	w.Close()
	r := run{facts: judge.NewInventory(judge.NewJournal(), func(message) string { return "poison" })}
	r.addStored(&client.StoredMessage{
		Message: &client.Message{Topic: "%DLQ%g", Body: packed.Bytes(), SysFlag: record.SysFlagCompressed},
	})
	if r.facts.Waits(group{Name: "g"}, steady.Identify(body), judge.QueueCopy{}) {
		t.Error("the message does not count as a dead letter")
	}
}
