package admission_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/services/internal/datapath/admission"
)

const (
	capacity = 10e6 // is what the stage carries, in bytes each second.
	timeout  = 2500 * time.Millisecond
	step     = 5 * time.Millisecond
)

// producer offers sends of one size. load is its rate at a time, as a multiple of the capacity.
type producer struct {
	size int64
	load func(seconds float64) float64
	// threads bounds its sends under way, unless it is 0. A thread whose send is refused repeats it at once.
	threads, underWay int

	due                            float64
	offered, refused, late, stored int64 // count the bytes from the scene's judgedFrom on.
	slowest                        time.Duration
}

type send struct {
	from  *producer
	entry admission.Entry
	at    time.Duration
	left  float64
}

// scene is a stage that works its sends off in their order, and drops those whose time has run out.
type scene struct {
	producers []*producer
	// speed is the stage's rate at a time, as a multiple of the capacity. An answer then takes delay.
	speed             func(seconds float64) float64
	delay             time.Duration
	judgedFrom, lasts time.Duration

	queue             *admission.Queue
	waiting, answered []send
}

func steady(factor float64) func(float64) float64 { return func(float64) float64 { return factor } }

// during has one factor between two times, and another one otherwise.
func during(from, to, factor, otherwise float64) func(float64) float64 {
	return func(s float64) float64 {
		if from <= s && s < to {
			return factor
		}
		return otherwise
	}
}

func (s *scene) play(t *testing.T, seed uint64) {
	t.Helper()
	synctest.Test(t, func(*testing.T) {
		s.queue = admission.NewQueue(512<<10, time.Second)
		random := rand.New(rand.NewPCG(seed, 1))
		for now := time.Duration(0); now < s.lasts+timeout; now += step {
			for _, i := range random.Perm(len(s.producers)) {
				if now < s.lasts {
					s.offer(s.producers[i], now, random)
				}
			}
			<-time.After(step)
			s.work(now + step)
		}
	})
}

func (s *scene) offer(p *producer, now time.Duration, random *rand.Rand) {
	for p.due += p.load(now.Seconds()) * capacity * step.Seconds() * (0.5 + random.Float64()); p.due >= float64(p.size); {
		if p.due -= float64(p.size); p.threads > 0 && p.underWay >= p.threads {
			continue
		}
		s.count(&p.offered, p, now)
		if s.queue.Judge(admission.Request{Sender: p, Work: p.size, TimeLeft: timeout}) == admission.Refuse {
			s.queue.Refused(p.size)
			s.count(&p.refused, p, now)
			continue
		}
		p.underWay++
		s.waiting = append(s.waiting, send{p, s.queue.Enter(p, p.size), now, float64(p.size)})
	}
}

func (s *scene) count(total *int64, p *producer, sentAt time.Duration) {
	if sentAt >= s.judgedFrom {
		*total += p.size
	}
}

func (s *scene) work(now time.Duration) {
	for room := s.speed(now.Seconds()) * capacity * step.Seconds(); len(s.waiting) > 0; s.waiting = s.waiting[1:] {
		first := &s.waiting[0]
		if now-first.at+s.delay > timeout {
			s.queue.Leave(first.entry, admission.Late)
			first.from.underWay--
			s.count(&first.from.late, first.from, first.at)
			continue
		}
		if first.left -= room; first.left > 0 {
			break
		}
		room, first.left = -first.left, (now + s.delay).Seconds()
		s.answered = append(s.answered, *first)
	}
	for ; len(s.answered) > 0 && s.answered[0].left <= now.Seconds(); s.answered = s.answered[1:] {
		first := s.answered[0]
		s.queue.Leave(first.entry, admission.Done)
		first.from.underWay--
		s.queue.Progressed()
		if s.count(&first.from.stored, first.from, first.at); first.at >= s.judgedFrom {
			first.from.slowest = max(first.from.slowest, now-first.at)
		}
	}
}

func TestAnOverloadedStageStaysBusyAndServesALightSender(t *testing.T) {
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 0))
		factor := []float64{1.5, 2, 5, 20}[random.IntN(4)]
		senders, size := []int{1, 4, 200}[random.IntN(3)], []int64{2 << 10, 32 << 10, 1 << 20}[random.IntN(3)]
		light := &producer{size: 300, load: steady(20 * 300 / capacity)}
		s := &scene{
			producers: []*producer{light}, speed: steady(1), delay: time.Duration(random.IntN(250)) * time.Millisecond,
			judgedFrom: 10 * time.Second, lasts: 20 * time.Second,
		}
		if random.IntN(2) == 0 { // The overload begins while the stage stands still.
			s.speed = during(0, 2.5, 0, 1)
		}
		for range senders {
			due := random.Float64() * float64(size)
			s.producers = append(s.producers, &producer{size: size, load: steady(factor / float64(senders)), due: due})
		}
		s.play(t, seed)
		var stored, late int64
		for _, p := range s.producers {
			stored, late = stored+p.stored, late+p.late
		}
		if share := float64(stored) / capacity / 10; share < 0.9 || late > 0 || light.stored != light.offered ||
			light.slowest > 2*time.Second {
			t.Errorf("seed %d, %v times by %d senders of %d bytes: %.2f stored, %d bytes late; light: %+v",
				seed, factor, senders, size, share, late, *light)
		}
	}
}

// A slow flush confirms a whole short queue at once, which does not show that the overload is over.
func TestAnOverloadOutlastsAQueueThatOneStepEmpties(t *testing.T) {
	const flushEvery = 180 * step
	inSteps := func(s float64) float64 {
		if time.Duration(math.Round(s*1000))*time.Millisecond%flushEvery != 0 {
			return 0
		}
		return float64(flushEvery / step)
	}
	for seed := range uint64(10) {
		p := &producer{size: 32 << 10, load: steady(1.5)}
		speed := func(s float64) float64 { return inSteps(s) * (1 + 0.3*math.Sin(s+float64(seed))) }
		s := &scene{producers: []*producer{p}, speed: speed, judgedFrom: 12 * time.Second, lasts: 40 * time.Second}
		if s.play(t, seed); p.late > p.stored/50 {
			t.Errorf("seed %d: %+v", seed, *p)
		}
	}
}

func TestNothingIsRefusedThatWouldBeInTime(t *testing.T) {
	slowStart := func(s float64) float64 { return min(1, 0.005*math.Exp2(s/0.15)) }
	uneven := func(s float64) float64 { return 1 - 0.6*math.Sin(s*2*math.Pi) }
	for name, c := range map[string]struct{ load, speed func(float64) float64 }{
		"nearly the capacity":        {steady(0.95), steady(1)},
		"two seconds' work at once":  {during(3, 3.1, 20, 0.3), steady(1)},
		"the same after an idle day": {during(3, 3.1, 20, 0), steady(1)},
		"the same within a second":   {during(3, 4, 2.9, 0.9), steady(1)},
		"a pause":                    {steady(0.8), during(3, 5, 0, 1)},
		"a failover":                 {steady(0.5), during(3, 7, 0, 1)},
		"a burst that starts slowly": {during(3, 3.1, 17, 0.3), during(3, 3.6, 0.15, 1.25)},
		"a burst behind another one": {during(3, 3.1, 8, 0.1), during(3, 4.1, 0.02, 1)},
		"a pause in a burst":         {during(3, 3.1, 15, 0.1), during(4, 4.8, 0, 1)},
		"a link that gathers speed":  {steady(0.9), slowStart},
		"a burst on an uneven link":  {during(3, 3.1, 20, 0.1), uneven},
	} {
		for _, delay := range []time.Duration{0, 250 * time.Millisecond} {
			for _, size := range []int64{2 << 10, 256 << 10, 2 << 20} {
				p := &producer{size: size, load: c.load}
				(&scene{producers: []*producer{p}, speed: c.speed, delay: delay, lasts: 12 * time.Second}).play(t, 1)
				if p.refused > 0 || p.stored == 0 {
					t.Errorf("%s, answers after %v: %+v", name, delay, *p)
				}
			}
		}
	}
}

func TestAStageThatGathersSpeedSlowlyHidesNoOverload(t *testing.T) {
	p := &producer{size: 2 << 10, load: during(0, 3, 5, 0)}
	speed := func(s float64) float64 { return min(1, 0.002*math.Exp2(s*3)) }
	s := &scene{producers: []*producer{p}, speed: speed, judgedFrom: 2600 * time.Millisecond, lasts: 3 * time.Second}
	if s.play(t, 1); p.offered == 0 || p.refused != p.offered {
		t.Errorf("%+v", *p)
	}
}

func TestABurstIsAdmittedAgainAfterAnOverload(t *testing.T) {
	for _, between := range []float64{0, 0.3} {
		t.Run(fmt.Sprint(between), func(t *testing.T) {
			p := &producer{size: 32 << 10, load: func(s float64) float64 {
				return during(0, 10, 5, during(22, 22.1, 20, between)(s))(s)
			}}
			s := &scene{producers: []*producer{p}, speed: steady(1), judgedFrom: 11 * time.Second, lasts: 26 * time.Second}
			if s.play(t, 1); p.stored != p.offered || s.queue.IsCongested() && between > 0 {
				t.Errorf("%+v; congested: %v", *p, s.queue.IsCongested())
			}
		})
	}
}

// Their repeats look like a load that is many times too high.
func TestThreadsThatRepeatRefusedSendsDoNotKeepAnOverloadAlive(t *testing.T) {
	const size = 100 << 10
	for name, c := range map[string]struct {
		waitOfThreads time.Duration
		threadsBegin  float64
		judgedFrom    time.Duration
	}{
		"after the overload":       {2200 * time.Millisecond, 11.5, 11500 * time.Millisecond},
		"from within the overload": {1600 * time.Millisecond, 5, 16 * time.Second},
	} {
		threads := &producer{
			size: size, load: during(c.threadsBegin, 30, 50, 0), threads: int(capacity * c.waitOfThreads.Seconds() / size),
		}
		flood := &producer{size: size, load: during(0, 10, 3, 0)}
		s := &scene{
			producers: []*producer{threads, flood}, speed: steady(1), delay: 150 * time.Millisecond,
			judgedFrom: c.judgedFrom, lasts: 30 * time.Second,
		}
		if s.play(t, 1); threads.stored != threads.offered || threads.stored == 0 {
			t.Errorf("%s: %+v", name, *threads)
		}
	}
}

func TestARareLargeMessagePassesBesideHeavySenders(t *testing.T) {
	rare := &producer{size: 4 << 20, load: steady(0.1)}
	s := &scene{producers: []*producer{rare}, speed: steady(1), judgedFrom: 5 * time.Second, lasts: 30 * time.Second}
	for range 4 {
		s.producers = append(s.producers, &producer{size: 32 << 10, load: steady(1)})
	}
	if s.play(t, 1); rare.offered == 0 || rare.stored != rare.offered {
		t.Errorf("%+v", *rare)
	}
}

func TestAWaitForRoomEndsWithProgressOrAStandstill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const maxPause = time.Second
		q, heavy, light := admission.NewQueue(10, time.Second), new(int), new(int)
		first, _ := q.Enter(heavy, 100), q.Enter(heavy, 100)
		for sender, want := range map[*int]admission.Verdict{heavy: admission.Wait, light: admission.Admit} {
			if got := q.Judge(admission.Request{Sender: sender, Work: 1, TimeLeft: timeout, LacksMemory: true}); got != want {
				t.Errorf("the verdict is %d, want %d", got, want)
			}
		}
		time.AfterFunc(step, func() { q.Leave(first, admission.Done); q.Progressed() })
		began := time.Now()
		for _, want := range []time.Duration{step, step + maxPause} {
			if ok := q.AwaitRoom(began.Add(time.Hour), maxPause, nil); !ok || time.Since(began) != want {
				t.Errorf("%v after %v, want true after %v", ok, time.Since(began), want)
			}
		}
		if q.AwaitRoom(began.Add(time.Hour), maxPause, nil) {
			t.Error("a sender goes on waiting for a stage that stands still")
		}
	})
}
