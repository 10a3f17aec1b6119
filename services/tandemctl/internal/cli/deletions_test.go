package cli

import (
	"bytes"
	"strings"
	"testing"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/services/internal/process/programtest"
)

func TestDeletions(t *testing.T) {
	s := newStage(t, programtest.BinDir(t, "broker"), []int{1, 1})
	s.topic("orders")
	s.run("put --broker broker-b -t orders --count 5 old", exitOK)
	s.soon("queues -t orders", "broker-b orders 0 0 5")
	s.run("group create billing", exitOK)
	s.topic("%RETRY%billing")
	for _, group := range []string{"billing", "mistyped", "shipping"} {
		s.run("offset commit -t orders --queue 0 --offset 1 --broker broker-b -g "+group, exitOK)
	}
	offsets := func(group string) (all []int64) {
		found, err := s.groups[1].Config.Offsets().Query(t.Context(), group, "orders")
		s.must(err)
		for _, at := range found {
			all = append(all, at.GetOffset())
		}
		return all
	}

	s.run("group delete mistyped --remove-offsets", exitFailed, "with its offsets", "nothing was done")
	s.run("group delete mistyped --yes --if-etag 7", exitFailed)
	s.run("offset lag", exitOK, "mistyped")
	s.run("group delete mistyped --yes", exitOK)
	s.lacks(s.run("offset lag", exitOK), "mistyped")
	s.run("group delete mistyped --yes", exitFailed, "there is no consumer group")
	if len(offsets("mistyped")) != 1 {
		t.Error("a plain deletion has removed the offsets")
	}
	for _, group := range []string{"mistyped", "billing"} {
		s.run("group delete --yes --remove-offsets "+group, exitOK)
		s.run("group delete --yes --remove-offsets "+group, exitFailed, "there is no consumer group")
		if left := offsets(group); left != nil {
			t.Errorf("%s keeps the offsets %v", group, left)
		}
	}
	s.lacks(s.run("topic list", exitOK), "%RETRY%billing")

	s.run("topic delete orders --yes", exitOK)
	s.topic("orders")
	if at := offsets("shipping"); len(at) != 1 || at[0] != 5 {
		t.Errorf("in the new topic the group is at %v, want 5", at)
	}
}

func TestRetireNamesWhatOnlyTheArchiveHas(t *testing.T) {
	var out bytes.Buffer
	page{w: &out, width: 200}.waiting(retirementOf("broker-b", &adminv1.RetireBrokerResponse{
		Archived: []*adminv1.RetireBrokerResponse_Backlog{{Topic: "orders", Messages: 200}},
	}))
	if !strings.Contains(out.String(), "200 messages of orders that only its archive has") {
		t.Errorf("got %q", out.String())
	}
}
