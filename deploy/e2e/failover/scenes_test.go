package failover

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

func TestKill(t *testing.T) { play(t, scene{on: allLayouts, ci: three, play: kills}) }

func TestFlapSlave(t *testing.T) {
	play(t, scene{settings: overLinks, play: func(t *trial) { t.flap(undisturbed, masterless, 33, t.role(1)) }})
}

func TestFlapMaster(t *testing.T) {
	play(t, scene{on: oneGroup, ci: three, settings: overLinks, play: func(t *trial) {
		t.flap(bounds{changes: 1, pause: resigned}, isolated, 33, t.role(0))
	}})
}

func TestCrash(t *testing.T) {
	play(t, scene{on: threeVoters, settings: settings{configSync: true}, play: crashes})
}

func TestAnyOrder(t *testing.T) { play(t, scene{on: threeVoters, play: endInAnyOrder}) }

func TestCutSlave(t *testing.T) {
	play(t, scene{ci: three, settings: overLinks, play: func(t *trial) {
		t.step(undisturbed, func() { t.suffer(isolated, pick(time.Minute, 3*timeout), t.role(1)) })
	}})
}

func TestFlapAll(t *testing.T) {
	play(t, scene{settings: overLinks, play: func(t *trial) {
		t.flap(bounds{pause: timeout}, isolated, 6, t.everyone()...)
	}})
}

func TestCutMaster(t *testing.T) {
	play(t, scene{on: oneGroup, ci: five, settings: overLinks, play: func(t *trial) {
		t.replace(resigned, 4*timeout, isolated, rejected)
	}})
}

func TestOneWay(t *testing.T) {
	play(t, scene{on: oneGroup, ci: three, settings: overLinks, play: oneWay})
}

func TestFreeze(t *testing.T) {
	play(t, scene{on: oneGroup, ci: three, play: func(t *trial) { t.replace(replaced, 30*time.Second, frozen) }})
}

func TestRequired(t *testing.T) {
	play(t, scene{on: []layout{five}, ci: five, play: changeRequired})
}

func TestSyncAway(t *testing.T) { play(t, scene{ci: three, separate: true, play: syncAway}) }

func TestSyncLost(t *testing.T) {
	play(t, scene{on: oneGroup, ci: three, separate: true, play: syncLost})
}

func TestSyncPreferred(t *testing.T) {
	play(t, scene{ci: three, separate: true, play: syncPreferred})
}

func TestFullDisk(t *testing.T) {
	play(t, scene{on: oneGroup, ci: three, settings: settings{smallDisk: true}, play: func(t *trial) {
		t.replace(resigned, 0, diskFull)
	}})
}

func TestKillTwo(t *testing.T) { play(t, scene{on: []layout{five}, ci: five, play: killTwo}) }

func TestKillAll(t *testing.T) {
	play(t, scene{on: oneGroup, ci: three, play: func(t *trial) {
		t.repeat(bounds{pause: replaced}, func() { t.suffer(dead, time.Second, t.everyone()...) })
	}})
}

func TestRestart(t *testing.T) {
	play(t, scene{on: oneGroup, ci: three, play: func(t *trial) {
		t.repeat(bounds{changes: 1, pause: timeout}, func() { t.suffer(dead, rand.N(time.Second), t.role(0)) })
	}})
}

func TestPause(t *testing.T) {
	play(t, scene{on: oneGroup, ci: three, play: func(t *trial) {
		t.repeat(bounds{pause: 2*time.Second + unnoticed, sameEpoch: true}, func() {
			t.suffer(frozen, pick(2*time.Second, time.Second), t.role(0))
			t.wait(timeout)
		})
	}})
}

func TestRolling(t *testing.T) { play(t, scene{on: allLayouts, ci: three, play: rollingRestart}) }

func TestDemote(t *testing.T) {
	play(t, scene{on: oneGroup, ci: five, play: func(t *trial) {
		t.repeat(handedOver, t.handOver)
	}})
}

func TestLoseWitness(t *testing.T) {
	play(t, scene{on: onePair, settings: overLinks, play: loseWitness})
}

func TestLoseTwo(t *testing.T) { play(t, scene{on: onePair, ci: witnessed, play: loseTwo}) }

func TestSecure(t *testing.T) {
	play(t, scene{on: onePair, ci: witnessed, settings: secured, play: func(t *trial) {
		t.replace(replaced, 0, dead)
		t.goAlone(dead)
		t.restart(t.role(0))
	}})
}

func TestLoseSlave(t *testing.T) {
	play(t, scene{on: pairs, settings: overLinks, play: func(t *trial) {
		t.goAlone(dead, dead, dead, frozen, isolated, rejected)
	}})
}

func TestLoseAlone(t *testing.T) {
	play(t, scene{on: onePair, ci: witnessed, play: loseAlone, then: force})
}

func TestCutLink(t *testing.T) {
	play(t, scene{on: pairs, ci: mutual, settings: overLinks, play: func(t *trial) {
		t.goAlone(masterless, masterless)
	}})
}

func TestWipeWitness(t *testing.T) { play(t, scene{on: onePair, play: wipeWitness}) }

func TestAddWitness(t *testing.T) {
	play(t, scene{on: onePair, settings: settings{plain: true}, play: addWitness})
}

func TestNewWitness(t *testing.T) { play(t, scene{on: onePair, play: replaceWitness}) }

func TestGrow(t *testing.T) {
	play(t, scene{on: onePair, settings: settings{spare: 1}, play: grow})
}
