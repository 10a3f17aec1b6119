package main

import (
	"context"
	"fmt"
	"slices"
	"testing"
)

func TestEachRivalHasEachPlace(t *testing.T) {
	for n := 1; n <= 5; n++ {
		for first := 0; first < 4*n; first += n {
			had := map[[2]int]bool{}
			for round := first; round < first+n; round++ {
				for place, rival := range shuffled("some", n, round) {
					had[[2]int{place, rival}] = true
				}
			}
			if len(had) != n*n {
				t.Errorf("from round %d on, %d rivals have the places %v", first, n, had)
			}
		}
	}
}

func TestOnlyComparedProbesChangePlaces(t *testing.T) {
	stage := []probe{{name: putCall1}, {name: rocket1}, {name: putDisk}, {name: putCall64}, {name: rocket64}}
	orders := map[string]bool{}
	for round := range 20 {
		var got []string
		for _, p := range inTurns(stage, round) {
			got = append(got, p.name)
		}
		if !slices.Contains(got[:2], putCall1) || !slices.Contains(got[:2], rocket1) || got[2] != putDisk {
			t.Errorf("round %d has the order %q", round, got)
		}
		orders[fmt.Sprint(got)] = true
	}
	if len(orders) != 4 {
		t.Errorf("the orders are %v", orders)
	}
}

func TestServersAndRevisionsTakeTurnsAlikeInEachRun(t *testing.T) {
	play := func() (order []string) {
		note := func(_ context.Context, v *revision, name string) figures {
			order = append(order, name+" of "+v.name)
			return nil
		}
		r := fakeTestbed(settings{rounds: 12})
		r.revisions = append(r.revisions, &revision{testbed: r, name: "that"}, &revision{testbed: r, name: "again"})
		stage := []probe{{"single, services", note, applications}, {"single, broker", note, applications}}
		if _, err := r.measure(t.Context(), stage); err != nil {
			t.Fatal(err)
		}
		return order
	}
	order, servers, revisions := play(), map[string]bool{}, map[string]bool{}
	for round := range slices.Chunk(order, 6) {
		servers[round[0][:len("single, s")]] = true
		revisions[fmt.Sprint(round[:3])], revisions[fmt.Sprint(round[3:])] = true, true
	}
	const ofRotations = 2 * 3
	if len(servers) != 2 || len(revisions) <= ofRotations || !slices.Equal(order, play()) {
		t.Errorf("the order is %q", order)
	}
}
