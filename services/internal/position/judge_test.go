package position

import (
	"reflect"
	"testing"
	"time"
)

func TestJudgeWithoutABasis(t *testing.T) {
	reset := func(offset int64) Situation { // to 50, when the queue ended at 100
		return Situation{Group: GroupPosition{Offset: offset, ResetEpoch: 1, LastReset: &ResetRecord{To: 50, QueueEnd: 100}}}
	}
	truncated := func(offset int64, recent bool) Situation { // at 20
		return Situation{Group: GroupPosition{Offset: offset}, Truncation: QueueTruncation{ID: 7, QueueEnd: 20, Recent: recent}}
	}
	at := func(offset int64, kind ConsumerKind) Report {
		return Report{FirstUnfinished: offset, NextOffset: offset, Kind: kind}
	}
	broadcaster := func(offset int64) Report {
		return Report{FirstUnfinished: offset, NextOffset: offset, BroadcasterID: "a"}
	}
	followed, unnamed := reset(50), reset(50)
	followed.HasFollowedReset, unnamed.AllBroadcast = true, true
	standIn := Situation{Group: GroupPosition{Offset: 5}, ActingMaster: &ActingMaster{QueueEnd: 10, AfterCrash: true}}

	for name, tc := range map[string]struct {
		s    Situation
		c    Report
		want Verdict
	}{
		"at the reset":                      {reset(50), at(50, Push), Stay},
		"chosen":                            {reset(50), Report{FirstUnfinished: 90, NextOffset: 90, FromLookup: true}, Stay},
		"ahead of a group that catches up":  {reset(99), at(120, Push), Move},
		"ahead of a group that caught up":   {reset(100), at(120, Push), Stay},
		"behind, push":                      {reset(60), at(0, Push), Move},
		"behind, may seek, no commit since": {reset(50), at(0, MaySeek), Move},
		"behind, may seek, a commit since":  {reset(60), at(0, MaySeek), Stay},
		"behind, plain":                     {reset(50), at(0, Plain), Stay},
		"broadcasts":                        {reset(50), broadcaster(90), Move},
		"broadcasts, and has followed":      {followed, broadcaster(90), Stay},
		"broadcasts beside committers":      {reset(60), broadcaster(90), Stay},
		"may broadcast":                     {unnamed, at(90, Push), Wait},
		"recent truncation":                 {truncated(30, true), at(70, Push), Move},
		"old truncation, not passed":        {truncated(20, false), at(70, Push), Move},
		"old truncation, passed":            {truncated(21, false), at(70, Push), Stay},
		"truncation, not ahead":             {truncated(15, true), at(15, Push), Stay},
		"truncation, no offset":             {truncated(NoOffset, true), at(21, Push), Rewind},
		"truncation, broadcasts before it":  {truncated(15, true), broadcaster(20), Stay},
		"old truncation, broadcasts":        {truncated(15, false), broadcaster(70), Stay},
		"within a stand-in's log":           {standIn, at(10, Push), Move},
		"beyond a stand-in's log":           {standIn, at(11, Push), Wait},
	} {
		if got := tc.s.Judge(tc.c); got != tc.want {
			t.Errorf("%s: %v, want %v", name, got.Proto(), tc.want.Proto())
		}
	}
}

func TestATakeoverWithoutProofIsATruncation(t *testing.T) {
	saved, truncated := LastTruncation{ID: 1, LogOffset: 2, Time: 3}, LastTruncation{ID: 7, LogOffset: 500, Time: 900}
	for name, tc := range map[string]struct {
		t    Takeover
		want LastTruncation
	}{
		"continues its snapshot":   {Takeover{EpochStart: 500, SavedTruncation: &saved, LogCoversSnapshot: true}, saved},
		"may lack what it covered": {Takeover{EpochStart: 500, SavedTruncation: &saved, LogIsComplete: true}, truncated},
		"no snapshot":              {Takeover{EpochStart: 500}, truncated},
		"no snapshot, complete":    {Takeover{EpochStart: 500, LogIsComplete: true}, LastTruncation{}},
		"no snapshot, old epoch":   {Takeover{EpochStart: 500, EpochPredatesProcess: true}, LastTruncation{ID: 7, LogOffset: 500}},
		"a new log":                {Takeover{}, LastTruncation{}},
		"an emptied log":           {Takeover{HasGroupOffsets: true}, LastTruncation{ID: 7, Time: 900}},
	} {
		tc.t.EpochID = 7
		if got := tc.t.LastTruncation(time.UnixMilli(900)); got != tc.want {
			t.Errorf("%s: %+v, want %+v", name, got, tc.want)
		}
	}
}

func TestClaimsAndVerdictsKeepTheirMeaningOnTheWire(t *testing.T) {
	for _, c := range []Report{
		{},
		{Validated: ValidatedEpoch{Known: true}, NewGroupStart: &NewGroupStart{}},
		{
			1, 2,
			ValidatedEpoch{true, 3, 4},
			true, &NewGroupStart{Timestamp: new(int64(5))}, Plain, "a", true, 6, MaybeAbsent, 7,
			Connection{ConnectionID{8, 9}, true, 10},
			true,
		},
	} {
		if got := ReportFromProto(c.Proto()); !reflect.DeepEqual(got, c) {
			t.Errorf("%+v, want %+v", got, c)
		}
	}
	for want, got := range map[string]interface{ String() string }{
		"VERDICT_UNSPECIFIED": Stay.Proto(), "VERDICT_MOVE": Move.Proto(),
		"VERDICT_REWIND": Rewind.Proto(), "VERDICT_WAIT": Wait.Proto(),
		"PULLER_KIND_UNSPECIFIED": Report{Kind: MaySeek}.Proto().GetKind(),
		"PULLER_KIND_PUSH":        Report{Kind: Push}.Proto().GetKind(),
		"PULLER_KIND_PLAIN":       Report{Kind: Plain}.Proto().GetKind(),
		"PULLER_ABSENCE_POSSIBLE": Report{Absence: MaybeAbsent}.Proto().GetAbsence(),
		"PULLER_ABSENCE_CERTAIN":  Report{Absence: SurelyAbsent}.Proto().GetAbsence(),
	} {
		if got.String() != want {
			t.Errorf("%v, want %s", got, want)
		}
	}
}
