package replication_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// interrupt disconnects the peer for a time, and then lets it run for two seconds.
func (p *peer) interrupt(d time.Duration) {
	p.disconnect()
	p.n.run(d)
	p.reconnect()
	p.n.run(2 * time.Second)
}

func TestWhatMakesALinkFail(t *testing.T) {
	const shortDelay = 800 * time.Millisecond
	crash := func(p *peer) {
		p.die()
		p.restart()
		p.n.run(2 * time.Second)
	}
	for name, c := range map[string]struct {
		once   func(*peer)
		failed [2]bool // after the first time, and after the second
	}{
		"a lost heartbeat": {func(p *peer) { p.interrupt(heartbeat) }, [2]bool{}},
		"a short delay":    {func(p *peer) { p.interrupt(shortDelay) }, [2]bool{false, true}},
		"a long one":       {func(p *peer) { p.interrupt(untilDead) }, [2]bool{true, true}},
		"a crash":          {crash, [2]bool{false, true}},
		"a missing acknowledgement": {func(p *peer) {
			p.silence()
			p.reconnect()
			p.n.run(2 * time.Second)
		}, [2]bool{false, true}},
		"a quick restart after a crash": {func(p *peer) {
			p.restart()
			p.n.run(2 * time.Second)
		}, [2]bool{false, true}},
		"a graceful restart": {func(p *peer) {
			p.become(wire.Guest)
			p.hello.State = wire.Serving
			crash(p)
		}, [2]bool{}},
		"a short delay each minute": {func(p *peer) {
			p.n.run(untilStable)
			p.interrupt(shortDelay)
		}, [2]bool{}},
	} {
		t.Run(name, func(t *testing.T) {
			_, b, sick := trio(t)
			for i, want := range c.failed {
				c.once(sick)
				equal(t, fmt.Sprint("reported after time ", i+1), b.heardReliability.Late.Has(2), want)
			}
		})
	}
}

func TestTheLapsesThatOperatorsSee(t *testing.T) {
	n, _, c := trio(t)
	lapses := func() string { return fmt.Sprint(n.Lapses()) }
	c.interrupt(800 * time.Millisecond)
	equal(t, "after a short delay", lapses(), "[]")
	c.become(wire.Demoted)
	equal(t, "once the peer is demoted", lapses(), "[{c 1 false true}]")
	c.become(wire.Serving)
	c.interrupt(8 * time.Second)
	equal(t, "after a long outage", lapses(), "[{c 2 true false}]")
	n.run(10 * time.Second)
	equal(t, "some time later", lapses(), "[{c 2 false false}]")
	n.run(time.Minute)
	equal(t, "after a minute", lapses(), "[]")
	c.disconnect()
	n.run(untilStable)
	equal(t, "of a peer that stays dead", lapses(), "[{c 0 true false}]")
}

func TestADeadPeerHasOneLapseAlthoughThisNodeStalls(t *testing.T) {
	n, _, c := trio(t)
	c.disconnect()
	n.run(5 * time.Second)
	for _, stall := range []time.Duration{200 * time.Millisecond, time.Second, 5 * time.Second} {
		n.pause(stall)
		n.run(time.Second)
	}
	equal(t, "lapses", fmt.Sprint(n.Lapses()), "[{c 1 true false}]")
}

func TestAShortDelayRightAfterAnOutageIsAnotherLapse(t *testing.T) {
	n, _, c := trio(t)
	c.interrupt(8 * time.Second)
	equal(t, "after the outage", fmt.Sprint(n.Lapses()), "[{c 1 true false}]")
	c.interrupt(800 * time.Millisecond)
	equal(t, "after the delay", fmt.Sprint(n.Lapses()), "[{c 2 true false}]")
}
