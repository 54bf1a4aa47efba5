package durable

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// slowKind is saved every 10 s. Its first saves are slow.
type slowKind struct {
	fileKind
	slow, saves int
}

func (k *slowKind) Describe() Description {
	return Description{Name: "facts", SaveEvery: 10 * time.Second}
}

func (k *slowKind) Save(bool) error {
	k.saves++
	if k.saves <= k.slow {
		time.Sleep(5 * time.Second)
	}
	return nil
}

func TestOnlySavesThatAreAlwaysSlowBecomeRare(t *testing.T) {
	for _, tc := range []struct {
		name              string
		slow, least, most int
	}{
		{"a disk that hangs once", 1, 20, 24},
		{"large state", 100, 1, 2},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := New(Config{Node: "a", Log: discard, View: func() View { return View{} }, Send: func(string, []byte) {}})
				kind := &slowKind{slow: tc.slow}
				d.Load(kind)
				ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
				defer cancel()
				d.keepSaving(ctx, 0)
				if kind.saves < tc.least || kind.saves > tc.most {
					t.Errorf("%d saves in four minutes, want %d to %d", kind.saves, tc.least, tc.most)
				}
			})
		})
	}
}

func TestTheFirstReportsOfManyPeersAreAnsweredTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var peers []string
		for i := range 100 {
			peers = append(peers, fmt.Sprint("n", i))
		}
		var toLastPeer atomic.Int64
		d := New(Config{Node: "a", Log: discard, View: func() View { return View{Live: peers} }, Send: func(peer string, _ []byte) {
			if peer == peers[len(peers)-1] {
				toLastPeer.Add(1)
			}
		}})
		d.Load(&slowKind{})
		go d.Run(t.Context())
		time.Sleep(time.Minute)
		first := encode(reportMessage, report{Started: 1, Active: true})
		for _, peer := range peers[1:] {
			d.Receive(peer, first)
			time.Sleep(10 * time.Millisecond)
		}
		if got := toLastPeer.Load(); got < 3 || got > 5 {
			t.Errorf("%d reports to one peer within a second, want about 4", got)
		}
		time.Sleep(stepEvery + 300*time.Millisecond)
		toLastPeer.Store(0)
		d.Receive(peers[0], first)
		time.Sleep(stepEvery / 2)
		if toLastPeer.Load() == 0 {
			t.Error("the first report of a further peer was not answered within half a step")
		}
	})
}
