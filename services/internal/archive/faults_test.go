package archive

import (
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

func TestModel(t *testing.T) {
	seeds := uint64(200)
	if testing.Short() {
		seeds = 3
	}
	seen := map[string]int{}
	for seed := range seeds {
		if err := play(seed, realRules(), seen); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
	for _, event := range []string{
		"restore", "truncation", "removal", "gap", "pin", "question",
		"deleted tail", "deleted pack", "deleted index", "deleted point", "deleted mark",
	} {
		if seen[event] == 0 {
			t.Errorf("the model never reached: %s", event)
		}
	}
	t.Log(seen)
}

// edited returns the contents with each name changed, or left out where edit reports false.
func edited(c Contents, edit func(*Name) bool) Contents {
	out := emptyContents()
	for _, n := range c.Names {
		o := object{history: c.Histories[n], packs: c.Packs[n], marked: c.Marked[n]}
		if edit(&n) {
			out.add(n, o)
		}
	}
	return out
}

// expireWithout lets expiry overlook some objects.
func expireWithout(hidden func(n Name, h epochs.History) bool) func(*rules) {
	return func(r *rules) {
		r.expire = func(c Contents, h epochs.History, p Policy, now int64) (mark, remove []Name) {
			return edited(c, func(n *Name) bool { return !hidden(*n, h) }).Expire(h, p, now)
		}
	}
}

// pointInOrder takes a point in another order: first offset, offsets, end, tables.
func pointInOrder(order string) func(*rules) {
	return func(r *rules) {
		r.takePoint = func(e epochs.Key, s Source) Name {
			n := Name{Kind: KindPoint, Epoch: e, Time: s.Now()}
			steps := map[rune]func(){
				'f': func() { n.From = s.First() }, 'o': s.SaveOffsets,
				'e': func() { n.To = s.Readable() }, 't': s.SaveTables,
			}
			for _, step := range order {
				steps[step]()
			}
			n.From = min(n.From, n.To)
			return n
		}
	}
}

// faults each leave one rule out. The seed is one that shows the violation, so that the short test need not search.
var faults = []struct {
	name, violation string
	seed            uint64
	plant           func(*rules)
}{
	{"1 names have no epoch id", "prefix", 33, func(r *rules) {
		r.epochID = func(_ *world, number int64) uint64 { return uint64(number) }
	}},
	{"1 a copied folder continues its epoch", "prefix", 3, func(r *rules) {
		r.startCopy = func(w *world, n *node) {
			n.master = true
			w.masters[n.history.Last().Key()] = append(w.masters[n.history.Last().Key()], n)
		}
	}},
	{"2 a restore does not clip", "prefix", 0, func(r *rules) {
		r.restore = func(c Contents, h epochs.History, time int64) (Plan, error) {
			p, err := c.Restore(h, time)
			var all Cover
			for _, e := range h {
				all = append(all, CoverOf(epochs.History{e}, c.committed(c.Names), KindTail, KindIndex)...)
			}
			slices.SortStableFunc(all, func(a, b Piece) int { return int(a.From - b.From) })
			p.Pieces, _ = all.chain(p.Point.From)
			return p, err
		}
	}},
	{"3 objects of other histories count as uploaded", "missing", 1, func(r *rules) {
		blind := func(c Contents, l Log) Contents {
			return edited(c, func(n *Name) bool {
				if n.Kind == KindTail {
					n.Epoch = firstPart(l.History, n.Kind, n.Range, 0).Epoch
				}
				return true
			})
		}
		r.uploads = func(c Contents, l Log, now int64) []Name { return blind(c, l).Uploads(l, now) }
		r.mayWrite = func(c Contents, l Log, p Name) bool { return blind(c, l).MayWrite(l, p) }
	}},
	{"4 the offsets are read after the end", "skip", 4, pointInOrder("feot")},
	{"4 the first offset is read after the end", "waiting", 13, pointInOrder("oetf")},
	{"4 the topics are read before the end", "topics", 0, pointInOrder("fote")},
	{"4 a point does not wait for its tails", "missing", 0, func(r *rules) {
		r.mayWrite = func(c Contents, l Log, p Name) bool { p.To = p.From; return c.MayWrite(l, p) }
	}},
	{"5 files go without an index", "hole", 0, func(r *rules) {
		r.mayRemove = func(Contents, Log, int64) bool { return true }
	}},
	{"6 gaps are not recorded", "hole", 8, func(r *rules) {
		silent := func(c Contents, l Log) Contents {
			c.Names = slices.Clone(c.Names)
			for _, e := range l.History {
				c.Names = append(c.Names, Name{Kind: KindGap, Range: Range{0, l.First}, Epoch: e.Key()})
			}
			return c
		}
		r.uploads = func(c Contents, l Log, now int64) []Name { return silent(c, l).Uploads(l, now) }
		r.mayWrite = func(c Contents, l Log, p Name) bool { return silent(c, l).MayWrite(l, p) }
	}},
	{"7 a deposed master deletes", "deleted", 12, expireWithout(func(n Name, h epochs.History) bool {
		return n.Kind != KindPin && n.Epoch != h.Last().Key() && n.Epoch.Number >= h.Last().Epoch
	})},
	{"7 expiry ignores the window", "deleted", 0, func(r *rules) {
		r.expire = func(c Contents, h epochs.History, p Policy, now int64) (mark, remove []Name) {
			mark, remove = c.Expire(h, p, now)
			if points := c.Points(h); len(points) > 1 {
				remove = append(remove, points[1:]...)
			}
			return mark, remove
		}
	}},
	{"7 expiry does not mark first", "deleted", 27, func(r *rules) {
		r.expire = func(c Contents, h epochs.History, p Policy, now int64) (mark, remove []Name) {
			mark, remove = c.Expire(h, p, now)
			return nil, append(remove, mark...)
		}
	}},
	{"8 a restore takes a truncated point", "skip", 0, func(r *rules) {
		r.restore = func(c Contents, h epochs.History, time int64) (Plan, error) {
			p, err := c.Restore(h, time)
			for _, n := range c.all(KindPoint) {
				if n.Time > p.Point.Time && n.Time <= time && n.From == p.Point.From {
					p.Point = n
				}
			}
			return p, err
		}
	}},
	{"8 store times end the log before the point", "skip", 2, func(r *rules) {
		r.endsBefore = func(p Plan, _, storeTime int64) bool { return storeTime > p.Time }
	}},
	{"8 a restore succeeds although the archive ends too early", "short", 0, func(r *rules) {
		r.restore = func(c Contents, h epochs.History, time int64) (Plan, error) {
			p, err := c.Restore(h, time)
			p.Short = nil
			return p, err
		}
	}},
	{"9 expiry ignores pins", "deleted", 7, expireWithout(func(n Name, _ epochs.History) bool { return n.Kind == KindPin })},
	{"9 a restored group relies on marked objects", "deleted", 4, func(r *rules) {
		r.lasting = func(c Contents) []Name { return c.Names }
	}},
}

func TestModelFindsPlantedFaults(t *testing.T) {
	for i, f := range faults {
		// The short test takes the first fault of each rule.
		if testing.Short() && i > 0 && faults[i-1].name[0] == f.name[0] {
			continue
		}
		t.Run(f.name, func(t *testing.T) {
			r := realRules()
			f.plant(&r)
			for seed := f.seed; seed < f.seed+500; seed++ {
				if err := play(seed, r, map[string]int{}); err != nil && strings.HasPrefix(err.Error(), f.violation) {
					t.Logf("seed %d: %v", seed, err)
					return
				}
			}
			t.Errorf("no seed shows the violation %q", f.violation)
		})
	}
}
