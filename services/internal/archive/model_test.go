package archive

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// In the model a record is one byte long.
const (
	fileSize = 4
	window   = day
	maxDelay = 6 * hour
)

var topics = []string{"a", "b"}

type record struct {
	id      int
	time    int64
	topic   string
	waiting bool // it is a copy of the one delayed message, which retention must move forward
}

// object is the content of any kind of object.
type object struct {
	history epochs.History
	records []record
	packs   []Pack
	marked  []Name
	// A point has the records that the consumer had read, and the end of the log whose topics the table knows.
	consumed []record
	tableEnd int64
}

// progress is how far a master's log was readable at a time.
type progress struct{ time, readable int64 }

type node struct {
	history         epochs.History
	log             []record // from offset 0; the node has only those from first on
	first, readable int64
	master, sync    bool
	consumed        int64
	keep            map[string]int64
	view            Contents
	listed          int64
	uploaded        int64 // the end of what the bucket has confirmed to it in this epoch
	cutOff, away    int64 // until when it cannot reach the bucket, and the master
	progress        []progress
	point           *Name
	saved           object
}

func (n *node) state() Log {
	return Log{History: n.history, First: n.first, Readable: n.readable, FileSize: fileSize}
}

func (n *node) end() int64 { return int64(len(n.log)) }

// rules are the decisions that a planted fault replaces.
type rules struct {
	epochID    func(w *world, number int64) uint64
	startCopy  func(w *world, n *node)
	uploads    func(Contents, Log, int64) []Name
	takePoint  func(epochs.Key, Source) Name
	mayWrite   func(Contents, Log, Name) bool
	mayRemove  func(Contents, Log, int64) bool
	restore    func(Contents, epochs.History, int64) (Plan, error)
	endsBefore func(Plan, int64, int64) bool
	expire     func(Contents, epochs.History, Policy, int64) (mark, remove []Name)
	lasting    func(Contents) []Name
}

func realRules() rules {
	return rules{
		epochID:   func(w *world, _ int64) uint64 { return uint64(w.unique()) },
		startCopy: func(w *world, n *node) { w.beginEpoch(n, n.history.Last().Epoch+1) },
		uploads:   Contents.Uploads, takePoint: TakePoint, mayWrite: Contents.MayWrite, mayRemove: Contents.MayRemove,
		restore: Contents.Restore, endsBefore: Plan.EndsBefore, expire: Contents.Expire, lasting: Contents.Lasting,
	}
}

type call struct {
	at int64
	do func()
}

type world struct {
	rules
	rnd       *rand.Rand
	now       int64
	count     int
	nodes     []*node // the first is the group's master
	number    int64   // the highest epoch that the group has begun
	fullDisks bool
	copies    bool // a copy stops the group's expiry for long, so only some runs have one

	names   []Name
	objects map[Name]object
	late    []call

	masters    map[epochs.Key][]*node // each master, as it is or as it ended
	indexed    map[int]bool           // the records that have been in a segment
	forced     map[int]bool           // the records that a full disk has removed
	pinned     map[Name][]Name        // what each restored group relies on
	firstPoint map[epochs.Key]int64   // the time of the first point that each epoch has written
	seen       map[string]int
	violated   error
}

func (w *world) unique() int       { w.count++; return w.count }
func (w *world) chance(n int) bool { return w.rnd.IntN(n) == 0 }

func (w *world) fail(format string, args ...any) {
	if w.violated == nil {
		w.violated = fmt.Errorf(format, args...)
	}
}

// play runs one group for about two weeks, and returns the first violation.
func play(seed uint64, r rules, seen map[string]int) error {
	w := &world{
		rules: r, rnd: rand.New(rand.NewPCG(seed, 1)), now: 100 * day, fullDisks: seed%2 == 0, number: 1, seen: seen,
		objects: map[Name]object{}, masters: map[epochs.Key][]*node{}, indexed: map[int]bool{}, forced: map[int]bool{},
		copies: seed%3 == 0, pinned: map[Name][]Name{}, firstPoint: map[epochs.Key]int64{},
	}
	m := &node{log: []record{{id: w.unique(), time: w.now, topic: "a", waiting: true}}, readable: 1}
	m.keep = map[string]int64{"a": hour, "b": 3 * day}
	w.beginEpoch(m, 1)
	w.nodes = []*node{m, {}, {}}
	w.follow(w.nodes[1])
	w.follow(w.nodes[2])
	for step := 0; step < 280 && w.violated == nil; step++ {
		w.now += 1 + w.rnd.Int64N(5*hour/2)
		w.late = slices.DeleteFunc(w.late, func(c call) bool {
			if c.at <= w.now {
				c.do()
			}
			return c.at <= w.now
		})
		w.step(w.nodes[w.rnd.IntN(len(w.nodes))])
		if step%4 == 0 {
			w.check()
		}
	}
	return w.violated
}

func (w *world) step(n *node) {
	if w.chance(40) {
		n.cutOff = w.now + w.rnd.Int64N(2*day)
	} else if w.chance(60) {
		n.away = w.now + w.rnd.Int64N(5*day)
	}
	if w.now-n.listed > maxDelay {
		w.poll(n)
	}
	switch {
	case !n.master && w.chance(20):
		w.promote(n)
		w.poll(n)
	case !n.master && w.copies && w.chance(20) && len(w.nodes) == 3:
		w.copyFolder(n)
	case !n.master:
		if n.away <= w.now {
			w.follow(n)
		}
	case n != w.nodes[0] && w.chance(15):
		w.depose(n)
	default:
		w.work(n)
		w.upload(n)
		w.takeAndWritePoint(n)
		if n.cutOff <= w.now && w.chance(2) {
			w.expireOn(n)
		}
	}
	w.retain(n)
	if len(w.pinned) == 0 && w.chance(80) || len(w.pinned) > 0 && w.chance(25) {
		w.restoreChild()
	}
}

// poll lists no more than FORMAT.md asks of a node.
func (w *world) poll(n *node) {
	n.view, n.listed = emptyContents(), 0
	if n.cutOff > w.now {
		return
	}
	var newest Name
	for _, name := range w.names {
		if name.Kind == KindPoint && name.Time > newest.Time && name.To <= n.readable && name.IsPointOf(n.history) {
			newest = name
		}
	}
	for _, name := range w.names {
		if name.Kind == KindEpoch || name.Kind == KindMark || name == newest ||
			name.Kind != KindPoint && name.To > newest.From {
			n.view.add(name, w.objects[name])
		}
	}
	n.listed = w.now
}

func (w *world) beginEpoch(n *node, number int64) {
	h := slices.Clone(n.history)
	for len(h) > 1 && h[len(h)-1].Start >= n.end() {
		h = h[:len(h)-1]
	}
	e := epochs.Key{Number: number, ID: w.epochID(w, number)}
	n.history = append(h, e.EntryAt(n.end()))
	n.master, n.sync, n.point, n.uploaded, n.progress = true, w.chance(2), nil, 0, nil
	w.masters[e] = append(w.masters[e], n)
}

// promote forces a slave to be the master, whatever it lacks. The old master does not notice.
func (w *world) promote(n *node) {
	i := slices.Index(w.nodes, n)
	w.nodes[0], w.nodes[i] = n, w.nodes[0]
	w.number++
	w.beginEpoch(n, w.number)
}

func (w *world) copyFolder(of *node) {
	n := *of
	n.log, n.view, n.listed = slices.Clone(of.log), Contents{}, 0
	w.startCopy(w, &n)
	w.nodes = append(w.nodes, &n)
}

// depose ends a master that is not the group's. The world keeps its last state.
func (w *world) depose(n *node) {
	i := slices.Index(w.nodes, n)
	if i == 3 {
		w.nodes = w.nodes[:3]
		return
	}
	slave := *n
	slave.master, slave.log = false, slices.Clone(n.log)
	w.nodes[i] = &slave
}

func hasWaiting(records []record) bool {
	return slices.ContainsFunc(records, func(r record) bool { return r.waiting })
}

// follow truncates a slave's log to what the master has too, and copies some of the rest.
func (w *world) follow(n *node) {
	m := w.nodes[0]
	var common int64
	for common < min(n.end(), m.end()) && n.log[common] == m.log[common] {
		common++
	}
	if common < n.end() {
		w.seen["truncation"]++
	}
	end := common + w.rnd.Int64N(m.end()-common+1)
	end = max(end, m.end()-3)
	if common < m.first || !hasWaiting(m.log[min(n.first, end, m.readable):min(end, m.readable)]) {
		n.first, end = m.first, m.end()
	}
	n.log, n.keep = slices.Clone(m.log[:end]), m.keep
	n.history = slices.DeleteFunc(slices.Clone(m.history), func(e epochs.Entry) bool { return e.Start > end })
	m.readable = max(m.readable, end)
	n.readable, n.consumed = end, min(m.consumed, end)
}

// work is what clients and operators do to a master.
func (w *world) work(n *node) {
	for range w.rnd.IntN(3) {
		skew := w.rnd.Int64N(hour) - hour/2
		n.log = append(n.log, record{w.unique(), w.now + skew, topics[w.rnd.IntN(2)], w.chance(3)})
	}
	if !n.sync {
		n.readable = n.end()
	}
	n.progress = append(n.progress, progress{w.now, n.readable})
	n.consumed += w.rnd.Int64N(n.readable - n.consumed + 1)
	if w.chance(30) {
		n.keep = maps.Clone(n.keep)
		n.keep[topics[w.rnd.IntN(2)]] = hour + w.rnd.Int64N(8*day)
	}
}

// retain removes the oldest local file.
func (w *world) retain(n *node) {
	to := n.first + fileSize
	if to > n.readable || !hasWaiting(n.log[to:n.readable]) {
		return
	}
	if w.fullDisks && w.chance(3) {
		for _, r := range n.log[n.first:to] {
			w.forced[r.id] = true
		}
		n.first = to
	} else if w.chance(2) && w.mayRemove(n.view, n.state(), to) {
		n.first = to
		w.seen["removal"]++
	}
}

// send makes a call that may be lost, late or repeated, and reports whether the bucket has confirmed it.
func (w *world) send(do func()) bool {
	fate := w.rnd.IntN(16)
	if fate == 1 || fate == 2 {
		w.late = append(w.late, call{w.now + w.rnd.Int64N(maxDelay-2*hour), do})
	}
	if fate >= 2 {
		do()
	}
	return fate >= 2 && fate != 3
}

func (c *Contents) add(name Name, o object) {
	c.Names = append(c.Names, name)
	switch name.Kind {
	case KindEpoch:
		c.Histories[name] = o.history
	case KindIndex:
		c.Packs[name] = o.packs
	case KindMark:
		c.Marked[name] = o.marked
	default:
	}
}

func emptyContents() Contents {
	return Contents{Histories: map[Name]epochs.History{}, Packs: map[Name][]Pack{}, Marked: map[Name][]Name{}}
}

func (w *world) list() Contents {
	c := emptyContents()
	c.Names = make([]Name, 0, len(w.names)+8)
	for _, name := range w.names {
		c.add(name, w.objects[name])
	}
	return c
}

func (w *world) put(n *node, name Name, o object) (Name, bool) {
	binary.BigEndian.PutUint64(name.Sum[:], uint64(w.unique()))
	ok := w.send(func() {
		if _, exists := w.objects[name]; !exists {
			w.names = append(w.names, name)
		}
		w.objects[name] = o
		if _, ok := w.firstPoint[name.Epoch]; !ok && name.Kind == KindPoint {
			w.firstPoint[name.Epoch] = name.Time
		}
		if name.Kind == KindIndex {
			for _, r := range o.records {
				w.indexed[r.id] = true
			}
		}
	})
	if ok {
		n.view.add(name, o)
		if name.Kind == KindTail || name.Kind == KindIndex {
			n.uploaded = max(n.uploaded, name.To)
		}
	}
	return name, ok
}

func (w *world) remove(name Name) {
	delete(w.objects, name)
	w.names = slices.DeleteFunc(w.names, func(n Name) bool { return n == name })
}

func (w *world) upload(n *node) {
	if n.cutOff > w.now {
		return
	}
	for range 2 {
		for _, name := range w.uploads(n.view, n.state(), w.now) {
			o := object{history: n.history, records: slices.Clone(n.log[name.From:name.To])}
			if name.Kind == KindGap {
				w.checkGap(o.records)
			} else if name.Kind != KindEpoch && (name.From < n.first || name.To > n.readable || name.empty()) {
				w.fail("upload: %v is not within the readable log", name)
			}
			if name.Kind != KindIndex || w.putPacks(n, name, &o) {
				w.put(n, name, o)
			}
		}
	}
}

func (w *world) putPacks(n *node, index Name, o *object) bool {
	for _, topic := range topics {
		pack := Pack{Name: index, Topics: map[string]int64{topic: n.keep[topic]}}
		pack.Name.Kind = KindPack
		var content object
		for _, r := range o.records {
			if r.topic == topic {
				content.records, pack.Newest = append(content.records, r), max(pack.Newest, r.time)
			}
		}
		if content.records == nil {
			continue
		}
		var ok bool
		if pack.Name, ok = w.put(n, pack.Name, content); !ok {
			return false
		}
		o.packs = append(o.packs, pack)
	}
	return true
}

// source lets the master work between the steps of a point.
type source struct {
	w *world
	n *node
}

func (s source) pause() {
	if s.w.chance(3) {
		s.w.work(s.n)
		s.w.upload(s.n)
		s.w.retain(s.n)
	}
}

func (s source) First() int64    { s.pause(); return max(s.n.first, s.n.view.Floor(s.n.state())) }
func (s source) SaveOffsets()    { s.pause(); s.n.saved.consumed = s.n.log[:s.n.consumed] }
func (s source) Readable() int64 { s.pause(); return s.n.readable }
func (s source) SaveTables()     { s.pause(); s.n.saved.tableEnd = s.n.end() }
func (s source) Now() int64      { return s.w.now }

func (w *world) takeAndWritePoint(n *node) {
	if n.cutOff > w.now {
		return
	}
	if n.point == nil || w.chance(4) {
		point := w.takePoint(n.history.Last().Key(), source{w, n})
		n.point = &point
	}
	if w.mayWrite(n.view, n.state(), *n.point) {
		w.put(n, *n.point, n.saved)
		n.point = nil
	}
}

func (w *world) expireOn(n *node) {
	c := w.list()
	part := c
	if w.chance(4) {
		from := w.rnd.Int64N(n.end())
		to := from + w.rnd.Int64N(n.end())
		part.Names = slices.DeleteFunc(slices.Clone(c.Names), func(name Name) bool {
			out := (name.Kind == KindPack || name.Kind == KindIndex) && (name.To <= from || name.To > to)
			if out && name.To > from-from%fileSize && name.From < to-to%fileSize+fileSize {
				part.Beside = append(part.Beside, name)
			}
			return out
		})
	}
	mark, remove := w.expire(part, n.history, Policy{Window: window, Topics: n.keep}, w.now)
	if len(mark) > 0 {
		w.put(n, Name{Kind: KindMark, Epoch: n.history.Last().Key(), Time: w.now}, object{marked: mark})
	}
	for _, name := range remove {
		w.checkDeletion(c, name)
		w.send(func() { w.remove(name) })
	}
}

// restoreChild pins the parent's objects for a restored group, or gives the pins up.
func (w *world) restoreChild() {
	if len(w.pinned) > 0 {
		for pin := range w.pinned {
			w.remove(pin)
		}
		clear(w.pinned)
		return
	}
	pin := Pin(epochs.Key{Number: 1, ID: uint64(w.unique())}, w.nodes[0].readable, w.now)
	w.names, w.objects[pin], w.pinned[pin] = append(w.names, pin), object{}, nil
	for _, name := range w.lasting(w.list()) {
		if (name.Kind == KindPack || name.Kind == KindIndex) && name.From < pin.To {
			w.pinned[pin] = append(w.pinned[pin], name)
			w.seen["pin"]++
		}
	}
}
