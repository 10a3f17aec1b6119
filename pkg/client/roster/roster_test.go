package roster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/roster"
)

var errDead = errors.New("dead")

// admitted lists one node for each word of nodes, and returns one mark for each node. A word has the form
// [=][~|!]NAME[ALIVE/SIZE][#LOG]:
//
//	=           a config sync node; otherwise a storage
//	~, !        the node answers late, or never
//	NAME        its brokerName, one letter
//	ALIVE/SIZE  a master's count of living nodes, and the size of its broker group
//	#LOG        the id of its log
//
// The marks are + (used), - (of another broker group), ? (unsure) and x (no answer).
func admitted(t *testing.T, o roster.Options, nodes string) (marks string) {
	r := roster.New(o)
	var asks []roster.Ask
	for i, word := range strings.Fields(nodes) {
		addr, rest := fmt.Sprint(i), strings.TrimLeft(word, "=~!")
		report := roster.Report{Group: roster.Group{Cluster: "c", BrokerName: rest[:1]}}
		if _, log, ok := strings.Cut(word, "#"); ok {
			report.LogID = uint64(log[0])
		}
		fmt.Sscanf(rest[1:], "%d/%d", &report.Alive, &report.Size)
		asks = append(asks, func(ctx context.Context) error {
			if strings.Contains(word, "!") || strings.Contains(word, "~") && !backoff.Sleep(ctx, 900*time.Millisecond) {
				return errDead
			}
			r.Note(addr, report)
			return nil
		})
		r.Add(addr, word[0] != '=', asks[i])
	}
	for i, ask := range asks {
		switch err := r.Admit(t.Context(), fmt.Sprint(i), ask); {
		case err == nil:
			marks += "+"
		case errors.Is(err, roster.ErrOtherGroup):
			marks += "-"
		case errors.Is(err, roster.ErrUnsure):
			marks += "?"
		default:
			marks += "x"
		}
	}
	return marks
}

func TestWhichNodesAreUsed(t *testing.T) {
	plain, named, unnamed := roster.Options{}, roster.Options{Name: "a"}, roster.Options{Name: "a", NameIsDefault: true}
	besideB := roster.Options{Name: "a", OtherNames: []string{"b"}}
	for _, tc := range []struct {
		what        string
		o           roster.Options
		nodes, want string
	}{
		{"one group", plain, "a a a", "+++"},
		{"one address is not asked", plain, "!a", "+"},
		{"the wrong one is listed first", plain, "b a a", "-++"},
		{"the wrong one answers first", plain, "b ~a ~a", "-++"},
		{"another log answers first", plain, "a#2 a#1 ~a#1", "-++"},
		{"an empty node fits each log", plain, "a a#1 a#2", "++-"},
		{"a tie", plain, "~b a", "+-"},
		{"only one answers", plain, "!a !a b3/3", "xx+"},
		{"the name beats a majority", named, "b b b ~a", "---+"},
		{"a default name does not", unnamed, "a x x x", "-+++"},
		{"a default name breaks a tie", unnamed, "b b b a a a", "---+++"},
		{"storages of one, config sync of another", named, "b3/3 b b =a =a =a", "---+++"},
		{"another name", named, "x3/3 x x =x =x =x", "++++++"},
		{"another name, a machine is down", named, "x1/2 !x =x =!x", "+x+x"},
		{"another name, two machines are down", named, "x1/3 !x !x =x =!x =!x", "+xx+xx"},
		{"another name, not all are listed", named, "x2/3 !x =x =!x", "+x+x"},
		{"another name, the size is unknown", named, "x2/0 !x =x =!x", "+x+x"},
		{"the right group is down", named, "!a !a !a b3/3 =!a =!a =!a =b", "xxx?xxx?"},
		{"the right group is down, the size is unknown", unnamed, "!a !a !a b3/0", "xxx?"},
		{"two entire groups, the right one is down", unnamed, "!a !a !a b3/3 b b", "xxx???"},
		{"the right one is down, the wrong one is listed elsewhere", besideB, "!a b1/0", "x?"},
		{"the right group is down, a wrong config sync node", named, "!a !a =!a =!a =b", "xxxx?"},
		{"the right group is down, a wrong slave", named, "!a !a b =!a =!a =b", "xx?xx?"},
		{"names are swapped", besideB, "b2/2 b =b =!b", "+++x"},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got := admitted(t, tc.o, tc.nodes); got != tc.want {
				t.Errorf("%s: %s, want %s", tc.what, got, tc.want)
			}
		})
	}
}

func TestASilentNodeDelaysOnlyAnOpenDecision(t *testing.T) {
	for nodes, want := range map[string]time.Duration{"aa_": 0, "a_": 0, "_a": time.Second, "a__": time.Second} {
		synctest.Test(t, func(t *testing.T) {
			r, began := roster.New(roster.Options{}), time.Now()
			for i, name := range nodes {
				r.Add(fmt.Sprint(i), true, func(ctx context.Context) error {
					if name == '_' {
						<-ctx.Done()
						return ctx.Err()
					}
					r.Note(fmt.Sprint(i), roster.Report{Group: roster.Group{BrokerName: "a"}})
					return nil
				})
			}
			if err := errors.Join(r.Survey(t.Context()), r.Survey(t.Context())); err != nil || time.Since(began) != want {
				t.Errorf("%s: %v after %v, want %v", nodes, err, time.Since(began), want)
			}
		})
	}
}

func TestAnAddressGetsANodeOfAnotherLog(t *testing.T) {
	r := roster.New(roster.Options{})
	note := func(addr string, log uint64) {
		r.Note(addr, roster.Report{Group: roster.Group{BrokerName: "a"}, LogID: log})
	}
	for _, addr := range []string{"x", "y"} {
		r.Add(addr, true, func(context.Context) error { note(addr, 1); return nil })
	}
	if err := r.Survey(t.Context()); err != nil {
		t.Fatal(err)
	}
	note("x", 2)
	if !errors.Is(r.Refusal("x"), roster.ErrOtherGroup) || r.Refusal("y") != nil {
		t.Errorf("one node: %v, %v", r.Refusal("x"), r.Refusal("y"))
	}
	note("y", 2)
	if r.Refusal("x") != nil || r.Refusal("y") != nil {
		t.Errorf("the group was restored: %v, %v", r.Refusal("x"), r.Refusal("y"))
	}
}

func TestOnlyTheClientsOfADrillAvoidTheLiveMaster(t *testing.T) {
	live := roster.Report{Group: roster.Group{BrokerName: "a"}}
	for _, listsLiveNode := range []bool{false, true} {
		r := roster.New(roster.Options{})
		r.Add("dr:10911", true, nil)
		r.Add("dr:10921", false, nil)
		if listsLiveNode {
			r.Add("mq:10921", false, nil)
		}
		r.Note("mq:10911", live)
		r.Note("dr:10921", roster.Report{Group: live.Group, Drill: true})
		if err := r.Refusal("mq:10911"); (err == nil) != listsLiveNode {
			t.Errorf("a live node is listed: %t; the refusal is %v", listsLiveNode, err)
		}
		if r.Note("dr:10921", live); r.Refusal("mq:10911") != nil {
			t.Error("the refusal outlasts the drill")
		}
	}
}

func TestAnOutdatedNameDoesNotChangeTheGroup(t *testing.T) {
	r := roster.New(roster.Options{Name: "a", OtherNames: []string{"b"}})
	r.Add("a-0:1", true, nil)
	for _, answers := range []string{"a", "b", "a"} {
		r.Note("a-0:1", roster.Report{Group: roster.Group{BrokerName: answers}})
		if err := r.Refusal("a-0:1"); errors.Is(err, roster.ErrOtherGroup) != (answers == "b") {
			t.Errorf("while %s answers: %v", answers, err)
		}
	}
}
