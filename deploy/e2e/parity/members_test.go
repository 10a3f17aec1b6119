package parity

import (
	"slices"
	"strings"
	"testing"
)

// liteFeatures names what the steps of a scenario do with lite topics.
func liteFeatures(s scenario) (all []string) {
	c, hasMessages := s.Consumers[0], map[string]bool{}
	for _, st := range s.Steps {
		if st.Change == nil {
			if st.LiteTopic != "" && !hasMessages[st.LiteTopic] && st.Fails > 0 {
				all = append(all, "a first message fails")
			}
			hasMessages[st.LiteTopic] = true
			continue
		}
		all = append(all, "option "+st.Change.Option, c.RewindsAt, st.How+" in ("+c.Model+")")
		if st.Change.LoserIsBusy {
			all = append(all, "a busy loser")
		}
		if st.Change.OnlyPromised {
			all = append(all, "promised "+st.Change.Option)
		}
	}
	return all
}

func TestOnlyRocketMQIsGivenThePromisedOffset(t *testing.T) {
	s := scenario{Steps: []step{
		{Change: &change{Option: fromTime, Offset: 2, OnlyPromised: true}}, {Change: &change{Option: fromTail}}, {},
	}}
	rocket := s.onRocket()
	options := []string{s.Steps[0].Change.Option, rocket.Steps[0].Change.Option, rocket.Steps[1].Change.Option}
	if want := []string{fromTime, fromOffset, fromTail}; !slices.Equal(options, want) {
		t.Errorf("the options are %v, want %v", options, want)
	}
}

func TestAReplayAtAnotherMemberIsAFailure(t *testing.T) {
	first := got("m0", "receiver", "member-0 after m1")
	rocket := outcomeOf(first, got("m0", "receiver", "member-1 after m2"))
	tandem := outcomeOf(first, got("m0", "receiver", "member-0 after m2"))
	if found := failures(tandem, rocket); !strings.Contains(found, "receiver") {
		t.Errorf("the failures are %q", found)
	}
}
