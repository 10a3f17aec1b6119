package main

import (
	"hash/crc32"
	"math/rand/v2"
	"slices"
)

// shuffled returns the order of n rivals in a round. Their name and the round are the seed, so all runs have the same
// orders. Within n rounds each rival has each place once; mere chance would favour one of them in a few rounds.
func shuffled(name string, n, round int) []int {
	random := rand.New(rand.NewPCG(uint64(crc32.ChecksumIEEE([]byte(name))), uint64(round/n)))
	rivals, order := random.Perm(n), random.Perm(n)
	for place, k := range order {
		order[place] = rivals[(k+round)%n]
	}
	return order
}

// inTurns returns the probes of a stage in the order of a round. Probes that rows compare, directly or through a third
// probe, change places among themselves. So they stay as close to each other as they are in the stage.
func inTurns(stage []probe, round int) []probe {
	setOf, places := comparedSets(rows()), map[string][]int{}
	for i, p := range stage {
		places[setOf(p.name)] = append(places[setOf(p.name)], i)
	}
	turns := slices.Clone(stage)
	for set, at := range places {
		for i, k := range shuffled(set, len(at), round) {
			turns[at[i]] = stage[at[k]]
		}
	}
	return turns
}

// comparedSets returns a function that gives the same name to all probes that the rows connect.
func comparedSets(all []row) func(probe string) string {
	joined := map[string]string{}
	setOf := func(probe string) string {
		for joined[probe] != "" {
			probe = joined[probe]
		}
		return probe
	}
	for _, r := range all {
		if of, beside := setOf(r.of.probe), setOf(r.beside.probe); beside != "" && of != beside {
			joined[of] = beside
		}
	}
	return setOf
}
