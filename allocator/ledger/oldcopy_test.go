package ledger

import (
	"testing"

	"github.com/subak-io/subak/allocator"
)

// oldCopy returns node a, started from a state file that incarnation incA saved. The file is
// outdated, because incarnation incA+1 ran afterwards.
func oldCopy(t *testing.T) *fixture {
	t.Helper()
	f := newFixture(t, durable, map[NodeID]allocator.Rate{a: 10, b: 10, c: 10})
	stored := store(t, f.l)
	return startFixture(t, func(cfg *Config) {
		cfg.Inc = incA + 2
		cfg.Durable = true
		cfg.Stored = stored
	}, f.dir, f.epoch)
}

// knowsLater makes r acknowledge incarnation incA+1, which is missing from a's state file.
func knowsLater(r *Row) *Row {
	r.Heard[a] = Heard{Inc: incA + 1, Seq: 77}
	return r
}

func TestStateOutdatedByALaterIncarnationIsNotUsed(t *testing.T) {
	for _, c := range []struct {
		name string
		row  func(f *fixture) *Row
	}{
		{"a peer heard the later incarnation", func(f *fixture) *Row { return knowsLater(f.row(b, incB, 5, 0, f.epoch)) }},
		{"a row of the later incarnation comes back", func(f *fixture) *Row { return f.row(a, incA+1, 77, 0, f.epoch) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := oldCopy(t)
			if got := f.l.Merge(f.now, c.row(f)); got != OwnNameHigher {
				t.Fatalf("outcome %v", got)
			}
			if err := f.l.Restart(f.now, incA+3); err != nil {
				t.Fatal(err)
			}
			var s Status
			f.l.Status(f.now, &s)
			if !s.MemoryOld || !s.Recovering || mirrorsOf(f.l).incarnation.shortQuarantine || !f.l.Stored().Recovering {
				t.Errorf("status %+v, shortcut %v: want a start without persisted state", s, mirrorsOf(f.l).incarnation.shortQuarantine)
			}
			// The node has recorded the incarnation that its state file lacked, so a second row
			// that mentions that incarnation causes no further restart.
			if got := f.l.Merge(f.now, knowsLater(f.row(b, incB, 6, 0, f.epoch))); got != Applied {
				t.Errorf("the second time: %v", got)
			}
			f.witnessed(f.epoch, 2)
			f.l.Status(f.now, &s)
			if s.MemoryOld || !s.Proved {
				t.Errorf("after the proof: %+v", s)
			}
		})
	}
}

func TestTheStoredIncarnationDoesNotOutdateTheState(t *testing.T) {
	f := oldCopy(t)
	r := f.row(b, incB, 5, 0, f.epoch)
	r.Heard[a] = Heard{Inc: incA, Seq: 50}
	if got := f.l.Merge(f.now, r); got != Applied {
		t.Errorf("outcome %v, want applied", got)
	}
	if got := f.l.Merge(f.now, f.row(a, incA, 50, 0, f.epoch)); got != Stale {
		t.Errorf("own row of that incarnation: %v, want stale", got)
	}
}

// confirm merges a peer's row that acknowledges node a's previous incarnation, the one in its state
// file, and not the current one.
func (f *fixture) confirm(from NodeID, inc, seq uint64, ep *Epoch) {
	f.Helper()
	r := f.row(from, inc, seq, 0, ep)
	r.Heard[a] = Heard{Inc: f.l.cfg.Stored.Incarnation, Seq: 7}
	f.merge(r)
}

// An outdated state file may lack borrowers to which a later incarnation lent.
func TestTheQuarantineIsNotCutShortBeforeAPeerKnewOfNoLaterIncarnation(t *testing.T) {
	for name, confirmed := range map[string]bool{"confirmed": true, "no peer reports former incarnations": false} {
		t.Run(name, func(t *testing.T) {
			f := oldCopy(t)
			if confirmed {
				f.confirm(c, incC, 4, f.epoch)
			}
			seq := f.publish().Seq
			f.merge(f.row(b, incB, 5, seq, f.epoch))
			f.merge(f.row(c, incC, 5, seq, f.epoch))
			if f.l.incarnation.Quarantined() == confirmed {
				t.Errorf("in quarantine: %v", f.l.incarnation.Quarantined())
			}
			if got := f.l.Stored().LentUnknown; got == confirmed {
				t.Errorf("a restart now would know of every loan: %v", !got)
			}
		})
	}
}

func TestTheQuarantineIsNotCutShortAfterAnEpochThatTheStateDoesNotKnow(t *testing.T) {
	for name, adopts := range map[string]bool{"a later epoch is learned": true, "no epoch is": false} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, durable, map[NodeID]allocator.Rate{a: 10, b: 10, c: 10})
			f.meet()
			f.lendToB(2)
			stored := store(t, f.l)
			f = startFixture(t, func(cfg *Config) {
				cfg.Inc = incA + 2
				cfg.Durable = true
				cfg.Stored = stored
			}, f.dir, f.epoch)
			f.confirm(c, incC, 4, f.epoch)
			ep := f.epoch
			if adopts {
				ep = epochOf(2, f.epoch, map[NodeID]allocator.Rate{a: 10, b: 10, c: 5, d: 5})
				f.adopt(ep)
			}
			if !f.l.incarnation.Quarantined() {
				t.Fatal("over before b has heard of this incarnation")
			}
			f.merge(f.row(b, incB, 5, f.publish().Seq, ep))
			// d may hold a loan from an incarnation of a that had adopted the later epoch.
			if f.l.incarnation.Quarantined() != adopts {
				t.Errorf("in quarantine: %v", f.l.incarnation.Quarantined())
			}
		})
	}
}
