package clocks

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/cluster/peer"
)

// end is one of two nodes on a link.
type end struct {
	*Comparer
	name        string
	other       *end
	receive     func(string, []byte)
	wrong, late atomic.Int64 // the error of its clock, and the delay of its packets
}

func (e *end) OnExpress(f func(string, []byte)) { e.receive = f }

func (e *end) SendExpress(_ string, packet []byte) bool {
	kept := slices.Clone(packet)
	time.AfterFunc(time.Duration(e.late.Load()), func() { e.other.receive(e.name, kept) })
	return true
}

func (e *end) words() (all string) {
	for _, a := range e.Alarms() {
		all += a.Words
	}
	return all
}

func TestAWrongClockRaisesAnAlarmAtBothNodesAndADelayAtNeither(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := &end{name: "a"}, &end{name: "b"}
		a.other, b.other = b, a
		for _, e := range []*end{a, b} {
			mux := &peer.Mux{}
			mux.Connect(e)
			e.Comparer = New(mux, func() time.Time { return time.Now().Add(time.Duration(e.wrong.Load())) })
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		for _, e := range []*end{a, b} {
			go e.Run(ctx, func() []string { return []string{e.other.name} })
		}
		for _, c := range []struct {
			wrong, late time.Duration
			atA, atB    string
		}{
			{-15 * time.Minute, 0, "b is 15m0s behind", "a is 15m0s ahead"},
			{2 * time.Hour, 0, "b is 2h0m0s ahead", "a is 2h0m0s behind"},
			{30 * time.Second, 0, "", ""},
			{0, 20 * time.Minute, "", ""},
		} {
			b.wrong.Store(int64(c.wrong))
			b.late.Store(int64(c.late))
			time.Sleep(c.late + 25*time.Second)
			for e, want := range map[*end]string{a: c.atA, b: c.atB} {
				if got := e.words(); !strings.Contains(got, want) || (got == "") != (want == "") || e.Spread() != c.wrong.Abs() {
					t.Errorf("wrong by %v, late by %v: %s has %v and %q, want %q", c.wrong, c.late, e.name, e.Spread(), got, want)
				}
			}
		}
		b.late.Store(0)
		b.wrong.Store(int64(-30 * time.Second))
		time.Sleep(time.Hour)
		a.keepOnly(nil)
		if a.Spread() != 0 || a.SpreadWithLostPeers() != 30*time.Second {
			t.Errorf("after the loss of b, a has %v, and %v with lost peers", a.Spread(), a.SpreadWithLostPeers())
		}
		stop()
		time.Sleep(time.Hour) // lets the delayed packets arrive
	})
}

type counter struct{ sent atomic.Int64 }

func (*counter) OnExpress(func(string, []byte)) {}

func (c *counter) SendExpress(string, []byte) bool { return c.sent.Add(1) > 0 }

func TestANodeSendsItsTimeFiveTimesASecondInALargeCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mux, network := &peer.Mux{}, &counter{}
		mux.Connect(network)
		var peers []string
		for i := range 300 {
			peers = append(peers, strconv.Itoa(i))
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go New(mux, time.Now).Run(ctx, func() []string { return peers })
		time.Sleep(10*time.Minute - 10*time.Second)
		if got := network.sent.Load(); got != 5*600 {
			t.Errorf("%d messages in ten minutes, want %d", got, 5*600)
		}
	})
}
