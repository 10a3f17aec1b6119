package popretry

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// batch ends the body of a record.
const batch = `"c":"g","pt":1000,"q":2,"so":10,"t":"T"}`

func TestWhatStaysOpen(t *testing.T) {
	const three = `ck {"bn":"broker-a","n":3,"d":[0,2,5],"it":500,` + batch
	for name, tc := range map[string]struct {
		records []string
		want    []int64
	}{
		"filtered":        {[]string{three}, []int64{10, 12, 15}},
		"twice":           {[]string{three, three}, []int64{10, 12, 15}},
		"in a row":        {[]string{`ck {"n":2,` + batch}, []int64{10, 11}},
		"by its bits":     {[]string{`ck {"n":32,"bm":-3,` + batch}, []int64{11}},
		"acknowledged":    {[]string{three, `ack {"ao":12,` + batch}, []int64{10, 15}},
		"two at once":     {[]string{three, `bAck {"aol":[10,15],` + batch}, []int64{12}},
		"of another pop":  {[]string{three, `ack {"ao":12,` + strings.Replace(batch, "1000", "999", 1)}, []int64{10, 12, 15}},
		"without a topic": {[]string{`ck {"n":3}`, `ck [`}, nil},
	} {
		open := unackedSet{}
		for i, line := range tc.records {
			tag, text, _ := strings.Cut(line, " ")
			open.applyReviveRecord(int64(i), tag, []byte(text))
		}
		var got []int64
		for _, p := range slices.SortedFunc(maps.Values(open), byReviveOffset) {
			got = append(got, p.Offset)
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: %v, want %v", name, got, tc.want)
		}
	}
}

func TestACopyIsAPlainMessage(t *testing.T) {
	v := &record.View{
		SysFlag: record.TransactionCommit | 1, ReconsumeTimes: 2,
		Properties: []byte("TRAN_MSG\x01true\x02REAL_TOPIC\x01T\x02TIMER_OUT_MS\x015\x02TAGS\x01a\x02"),
	}
	for from, to := range map[string]string{"T": "%RETRY%g_T", "%RETRY%g+T": "%RETRY%g+T"} {
		d, err := unackedMessage{poppedMessage: poppedMessage{Group: "g", Topic: from}}.retryRecord(v)
		props := "TAGS\x01a\x02" + map[string]string{"T": "RETRY_TOPIC\x01T\x02"}[from]
		if err != nil || d.Topic != to || d.SysFlag != 1 || d.ReconsumeTimes != 3 || string(d.Properties) != props {
			t.Errorf("%+v, %v", d, err)
		}
	}
	_, refusal := (unackedMessage{poppedMessage: poppedMessage{Group: "../g", Topic: "T"}}).retryRecord(v)
	if !strings.Contains(fmt.Sprint(refusal), "is not allowed") {
		t.Errorf("a path is taken as a group: %v", refusal)
	}
}

// FuzzReceipt: whatever a receipt opens, the acknowledgements that are written for it close.
func FuzzReceipt(f *testing.F) {
	f.Add([]byte(`{"bn":"b","n":99,"d":[0,2,5],"bm":2,` + batch))
	f.Fuzz(func(t *testing.T, text []byte) {
		open := unackedSet{}
		open.applyReviveRecord(0, tagReceipt, text)
		for _, p := range maps.Clone(open) {
			open.applyReviveRecord(1, tagAck, p.ackRecord("", 0).Body)
		}
		if len(open) > 0 {
			t.Errorf("still open: %v", open)
		}
	})
}
