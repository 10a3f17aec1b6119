package parity

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestASeedAndANumberGiveOneScenario(t *testing.T) {
	for n := range 50 {
		if a, b := generate(7, n), generate(7, n); !reflect.DeepEqual(a, b) {
			t.Fatalf("scenario %d is\n%s\nand then\n%s", n, a, b)
		}
		if s := generate(7, n); reflect.DeepEqual(s, generate(8, n)) || reflect.DeepEqual(s, generate(7, n+1)) {
			t.Fatalf("scenario %d is that of another seed or number:\n%s", n, s)
		}
	}
}

// features names what a scenario combines.
func features(s scenario) (all []string) {
	for _, st := range s.Steps {
		all = append(all, "limit "+st.Limit, s.Sender+" "+st.How, s.Sender+" cancel "+st.Cancel)
		all = append(all, s.Sender+" type "+s.Type)
		if st.Slow {
			all = append(all, s.Sender+" slow, early "+st.Early)
		}
		if st.checked() {
			all = append(all, s.Sender+" checker "+s.Checker)
		}
		if st.Again != "" {
			all = append(all, fmt.Sprintf("%s again, window %t, same body %t", st.How, s.Window, st.Again == st.Label))
		}
		for _, c := range s.Consumers {
			all = append(all, s.Sender+" to "+c.Kind, st.How+" relay "+c.Relay, "timer "+st.Timer+" relay "+c.Relay)
			if c.Retries > 0 && st.Fails > int(c.Retries) {
				all = append(all, "dead letter of "+c.Kind)
			}
		}
	}
	return append(all, liteFeatures(s)...)
}

func TestAThousandScenariosCombineAllFeatures(t *testing.T) {
	want := []string{
		"limit messages in a batch", "limit time of a listener", "limit number of checks",
		"classic batch", "classic oneway", "classic cancel key", "classic cancel recall", "grpc cancel recall",
		"transaction relay same", "timer seconds relay same", "sync relay later",
		"transaction again, window true, same body true", "transaction again, window true, same body false",
		"transaction again, window false, same body true", "sync again, window true, same body true",
		"option last", "option min", "option max", "option offset", "option tail", "option time", "promised tail",
		"promised time", atTakeover, atUnsubscription, "unsubscribe in ()", "unsubscribe in (Exclusive)",
		"a busy loser", "a first message fails",
	}
	for _, l := range limits {
		want = append(want, "limit "+l.name)
	}
	for _, client := range []string{classic, grpc} {
		for _, feature := range []string{"slow, early rollback", "checker counts", "checker throws", "checker hangs"} {
			want = append(want, client+" "+feature)
		}
		want = append(want, client+" type "+priority, client+" type "+lite)
		for _, kind := range []string{push, orderly, grpcPush, grpcFIFO, grpcSimple, grpcLite} {
			want = append(want, client+" to "+kind, "dead letter of "+kind)
		}
	}
	for seed := range uint64(3) {
		have := map[string]bool{}
		for n := range 1000 {
			for _, feature := range features(generate(seed, n)) {
				have[feature] = true
			}
		}
		for _, feature := range want {
			if !have[feature] {
				t.Errorf("no scenario of seed %d has %q", seed, feature)
			}
		}
	}
}

// RocketMQ has no window, so it cannot judge a true repeat.
func TestNoWindowMeetsATrueRepeat(t *testing.T) {
	for n := range 3000 {
		s := generate(1, n)
		for i, st := range s.Steps {
			if !s.Window || st.Again == "" || s.Steps[i-1].Truth == rollback {
				continue
			}
			first := s.Steps[i-1]
			same := first.Label == st.Label && slices.Equal(first.Keys, st.Keys) &&
				maps.Equal(first.Properties, st.Properties)
			if st.Properties[dedupKey] != "" || same && s.Sender == classic {
				t.Fatalf("step %d repeats the one before it:\n%s", i, s)
			}
		}
	}
}

func TestAllPlaysOfAScenarioHaveOtherNamesOfOneLength(t *testing.T) {
	for _, long := range []bool{false, true} {
		s := scenario{LongNames: long, Consumers: []consumer{{Name: "c0"}}}
		first, second := s.names(3, 0), s.names(4000, 2)
		for role, name := range first {
			if second[role] == name || len(second[role]) != len(name) {
				t.Errorf("the role %s has the names %s and %s", role, name, second[role])
			}
			for other := range first {
				if other != role && strings.HasPrefix(first[other], name) {
					t.Errorf("%s begins with %s, so an outcome could show the wrong role", first[other], name)
				}
			}
		}
	}
}

func TestTheSampleOfCIHasTheHardCases(t *testing.T) {
	var have []string
	for _, n := range (&parity{seed: 2, count: sample, quick: true}).numbers() {
		have = append(have, features(generate(2, n))...)
	}
	for _, want := range []string{
		"slow, early rollback", "transaction again", "checker throws", "transaction relay same", "dead letter of",
		"type " + priority, "in (Exclusive)", "unsubscribe in ()", "a busy loser", "a first message fails",
	} {
		if !slices.ContainsFunc(have, func(feature string) bool { return strings.Contains(feature, want) }) {
			t.Errorf("the sample has no %q: choose another seed here and in the Makefile", want)
		}
	}
}
