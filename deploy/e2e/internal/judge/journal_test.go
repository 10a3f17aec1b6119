package judge

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

var orderedGroup = ConsumerGroup{Name: "g", Topic: "t", Ordered: true, Retries: 2}

// journalOf reads lines that end with semicolons. It writes single bytes, as a line may be read before it is complete.
func journalOf(t *testing.T, text string) *Journal {
	t.Helper()
	j := NewJournal()
	for _, b := range []byte(strings.ReplaceAll(text, ";", "\n")) {
		if _, err := j.Write([]byte{b}); err != nil {
			t.Fatal(err)
		}
	}
	return j
}

func FuzzEvent(f *testing.F) {
	f.Add("1000 java consumed push normal-java0 1")
	f.Fuzz(func(t *testing.T, line string) {
		if e, err := parseEvent(line); err == nil {
			if again, err := parseEvent(e.String()); err != nil || again != e {
				t.Errorf("%q is read as %v, and that as %v, %v", line, e, again, err)
			}
		}
	})
}

func TestABadLineFailsTheJournal(t *testing.T) {
	for _, line := range []string{"", "1 j sent - t", "1 j sent - t 1 2", "x j sent - t 1", "1 j sent - t x"} {
		j := NewJournal()
		for _, text := range []string{line + "\n", "1 j sent - t 1\n"} {
			if _, err := j.Write([]byte(text)); !strings.Contains(fmt.Sprint(err), strconv.Quote(line)) {
				t.Errorf("the line %q gives %v", line, err)
			}
		}
	}
}

func TestJournalOfAnOrderedGroup(t *testing.T) {
	const sends = "1 j sent - t 1;1 j sent - t 2;1 j unsent - t 3;1 j sent - other 1;9 j sent - t 4;"
	for text, want := range map[string][]Check{
		"2 j began g t 1;2 j consumed g t 1;2 p began g t 2;2 p consumed g t 2;": nil,
		"2 j began g t 1;2 p began g t 2;2 j consumed g t 1;2 p consumed g t 2;": {Overlapping},
		"2 j began g t 1;2 j began g t 2;2 j consumed g t 1;2 j consumed g t 2;": {Overlapping},
		"2 j consumed g t 1;2 j consumed g t 2;2 p consumed g t 1;":              nil,
		"2 j consumed g t 2;2 p consumed g t 1;":                                 {Reordered},
		"2 j consumed g t 1;2 j consumed another t 2;2 j failed g t 2;":          {Skipped},
		"2 j consumed g t 1;2 j consumed g t 2":                                  {Skipped},
	} {
		j, g := journalOf(t, sends+text), orderedGroup
		found := slices.Concat(j.Unconsumed(time.UnixMilli(9), g), j.OutOfOrder(g), j.Overlaps(SameStream, g))
		wantChecks(t, text, found, want...)
	}
}

func TestKeysAndMembersOfOrderedQueues(t *testing.T) {
	j := journalOf(t, "1000 j sent - a 1;2000 j sent - a 2;2000 j sent - b 1;3000 j began g a 1;3000 p began g b 1;")
	queues := map[Numbered]BrokerQueue{{"a", 1}: {ID: 0}, {"a", 2}: {ID: 1}, {"b", 1}: {ID: 0}}
	wantChecks(t, "without a resize", j.MovedKeys(queues, nil), KeyMoved)
	wantChecks(t, "after a resize", j.MovedKeys(queues, []time.Time{time.UnixMilli(1500)}))
	wantChecks(t, "in one queue", j.Overlaps(SameQueue(queues), orderedGroup), Overlapping)
	queues[Nth("b", 1)] = BrokerQueue{ID: 1}
	wantChecks(t, "in two queues", j.Overlaps(SameQueue(queues), orderedGroup))
}

func TestExcessRetries(t *testing.T) {
	j := journalOf(t, "2 j failed g t 1;")
	for copies, want := range map[RetryCopies][]Check{
		{1, 2}: nil, {2, 2}: {RetriedTooOften}, {1, 3}: {RetriedTooOften},
	} {
		found := j.ExcessRetries(orderedGroup, map[Numbered]RetryCopies{{"t", 1}: copies})
		wantChecks(t, fmt.Sprint(copies), found, want...)
	}
}

func TestWhichTransactionsAreOwed(t *testing.T) {
	const committed, denied, confirmed = "2 j committed a t 1;", "1 j denied a t 1;", "3 j confirmed a t 1;"
	for text, want := range map[string][2]Promise{
		denied:                         {MayBeStored, MayBeStored},
		committed:                      {MustBeStored, MustBeStored},
		denied + committed:             {MustBeStored, MayBeStored},
		denied + committed + confirmed: {MustBeStored, MustBeStored},
	} {
		tx := journalOf(t, text).Transactions[Nth("t", 1)]
		if got := [2]Promise{tx.Promise(false), tx.Promise(true)}; got != want {
			t.Errorf("%s has the promises %v without a fault and with one, want %v", text, got, want)
		}
	}
}

func TestPausesAndCountsOfClients(t *testing.T) {
	j := journalOf(t, "0 j sent - a 1;9000 j sent - a 2;9000 p sent - b 1;10100 j sent - a 3;12000 j unsent - a 4;"+
		"14000 j sent - a 5;16000 j sent - a 6;30000 j sent - a 7;11000 j consumed g a 1;12000 j consumed g a 1;")
	fault, until := time.UnixMilli(10000), time.UnixMilli(15000)
	want := []Activity{
		{"j", "-", "a", 2, 1, 3900 * time.Millisecond, time.UnixMilli(14000)},
		{"p", "-", "b", 0, 0, 5 * time.Second, until},
		{"j", "g", "a", 2, 0, 3 * time.Second, until},
	}
	if got := append(j.Producers(fault, until), j.Consumers(fault, until)...); !slices.Equal(got, want) {
		t.Errorf("the activities are %v, want %v", got, want)
	}
	if got := Total(want); got != (Activity{"p", "-", "b", 4, 1, 5 * time.Second, until}) {
		t.Errorf("the total is %v", got)
	}
	back := func(client string) time.Duration { return BackAfter(j.Times(client, "sent", ""), fault, until) }
	if back("j") != 4*time.Second || back("p") < time.Hour {
		t.Errorf("the producers are back after %v and %v, want 4s and never", back("j"), back("p"))
	}
	if got := [3]int{j.Count("sent"), j.CountOf("p", "sent", "-"), j.Repeats()}; got != [3]int{7, 1, 1} {
		t.Errorf("the counts are %v", got)
	}
}
