package main

import "testing"

func TestChoose(t *testing.T) {
	t.Parallel()
	versions := 0
	for _, s := range scenarios() {
		one, err := choose(s.name, false)
		if err != nil || len(one) != 1 || one[0].name != s.name {
			t.Errorf("%s: %v, %v", s.name, one, err)
		}
		every, err := choose(s.name, true)
		if err != nil || len(every) == 0 || every[0].version != one[0].version {
			t.Errorf("%s with all versions: %v, %v", s.name, every, err)
		}
		versions += len(every)
	}
	if first, err := choose("", false); err != nil || len(first) != len(scenarios())-len(optional) {
		t.Errorf("by default: %d, %v", len(first), err)
	}
	if all, err := choose("", true); err != nil || len(all) != versions {
		t.Errorf("all: %d of %d, %v", len(all), versions, err)
	}
	if two, err := choose("shapes,follow", false); err != nil || len(two) != 2 {
		t.Errorf("two: %v, %v", two, err)
	}
	if _, err := choose("follow,x", false); err == nil {
		t.Error("a name that no scenario has is taken")
	}
}
