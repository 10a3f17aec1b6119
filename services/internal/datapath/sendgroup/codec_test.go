package sendgroup

import (
	"encoding/hex"
	"errors"
	"net/netip"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

var someTime = time.Unix(1000, 0)

func exampleGroup() []*Send {
	message := Message{
		Topic: "t", BornHost: netip.MustParseAddrPort("10.0.0.1:80"), BornTimestamp: 7, Body: []byte("hi"),
		Properties: []byte{},
	}
	other := Message{
		Topic: "u", BornHost: netip.MustParseAddrPort("[2001:db8::1]:7"), BornTimestamp: 9, Flag: -1, SysFlag: 2,
		ReconsumeTimes: 3, Body: []byte{}, Properties: []byte("a\x01b\x02"),
	}
	return []*Send{
		{
			Number: 2, PredecessorNumber: 1, QueueID: 3, PutID: 5, Deadline: someTime.Add(time.Second), Came: someTime,
			Messages: []Message{message},
		},
		{
			Number: 4, IsBatch: true, Unrefusable: true,
			PutID: 6, FirstTryAtMillis: 8, AgeMillis: 1, Deadline: someTime, Came: someTime,
			TraceParent: "parent", Messages: []Message{other, other},
		},
	}
}

func exampleOutcomes() []Outcome {
	return []Outcome{
		{SendNumber: 2, Results: []*storagev1.PutResult{{Status: 1, Offset: 9, QueueId: 3, MessageId: "A"}}},
		{SendNumber: 1, Results: []*storagev1.PutResult{{
			Status: 3, Size: 4, QueueOffset: -1, AckedSlaves: 2, FlushedSlaves: 1, Repeat: new(true), Reason: "r",
			TransactionId: "t", RecallHandle: "h",
		}}},
		{SendNumber: 3, Err: ErrNotNext},
	}
}

func TestThePageHasTheRealBytes(t *testing.T) {
	page, err := os.ReadFile("FORMAT.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range [][]byte{AppendGroup(nil, exampleGroup()[:1], someTime), EncodeOutcomes(exampleOutcomes()[:1])} {
		if !strings.Contains(string(page), "\n"+hex.EncodeToString(b)+"\n") {
			t.Errorf("the page lacks %x", b)
		}
	}
}

func TestAGroupKeepsAllFieldsAndNoPartOfItIsTaken(t *testing.T) {
	encoded := AppendGroup(nil, exampleGroup(), someTime)
	if got, err := new(Decoder).Decode(encoded, someTime); err != nil || !reflect.DeepEqual(got, exampleGroup()) {
		t.Errorf("%+v, %v", got, err)
	}
	for size := range encoded {
		if _, err := new(Decoder).Decode(encoded[:size], someTime); errdefs.ClassOf(err) != errdefs.InvalidArgument {
			t.Errorf("the first %d bytes give %v", size, err)
		}
	}
}

func TestOutcomesKeepAllFields(t *testing.T) {
	want := exampleOutcomes()
	got, err := DecodeOutcomes(nil, EncodeOutcomes(want))
	if err != nil || len(got) != len(want) {
		t.Fatal(got, err)
	}
	for i, o := range want {
		if got[i].SendNumber != o.SendNumber || !errors.Is(got[i].Err, o.Err) ||
			o.Err == nil && !proto.Equal(got[i].Results[0], o.Results[0]) {
			t.Errorf("got %v, want %v", got[i], o)
		}
	}
}

func TestAGroupShowsItsCountBeforeItIsDecoded(t *testing.T) {
	if messages, first := PeekCountAndFirstSend(AppendGroup(nil, exampleGroup(), someTime)); messages != 3 || first != 2 {
		t.Errorf("%d messages, and the first send is %d", messages, first)
	}
}

func FuzzGroup(f *testing.F) {
	f.Add(AppendGroup(nil, exampleGroup(), someTime))
	f.Fuzz(func(t *testing.T, encoded []byte) {
		group, err := new(Decoder).Decode(encoded, someTime)
		if err != nil {
			return
		}
		again, err := new(Decoder).Decode(AppendGroup(nil, group, someTime), someTime)
		if err != nil || !reflect.DeepEqual(group, again) {
			t.Errorf("%+v becomes %+v, %v", group, again, err)
		}
	})
}

func FuzzOutcomes(f *testing.F) {
	f.Add(EncodeOutcomes(exampleOutcomes()))
	f.Fuzz(func(t *testing.T, encoded []byte) {
		outcomes, err := DecodeOutcomes(nil, encoded)
		for _, o := range outcomes {
			if err == nil && (o.Err == nil) == (len(o.Results) == 0) {
				t.Errorf("%+v has both results and an error, or neither", o)
			}
		}
	})
}
