package keylimits

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// fivePer returns the limits of a world, with the other settings of l.
func fivePer(period time.Duration, l policy.Limit) []policy.Limit {
	l.Name, l.Per = "api", []policy.Source{{From: policy.Client}}
	l.Default.Amounts = []policy.Amount{{Units: 5, Period: period}}
	return []policy.Limit{l}
}

// onDisks starts all members, and returns a function that stops them at once and starts them again.
func (w *world) onDisks() (restart func()) {
	dir := w.t.TempDir()
	start := func() {
		for _, name := range w.members {
			w.start(Deps{Name: name, DataDir: filepath.Join(dir, name)})
		}
		w.awaitReady(w.all()...)
	}
	start()
	return func() {
		var stopping sync.WaitGroup
		for _, n := range w.all() {
			stopping.Go(n.stop)
		}
		stopping.Wait()
		start()
	}
}

func TestEveryCountAndBanSurvivesAGracefulRestartOfAllNodes(t *testing.T) {
	for name, c := range map[string]struct {
		limits []policy.Limit
		ends   time.Duration
	}{
		"a window of 15 min":        {fivePer(15*time.Minute, policy.Limit{}), 15 * time.Minute},
		"a window of a minute":      {fivePer(time.Minute, policy.Limit{}), time.Minute},
		"a sliding window":          {fivePer(time.Minute, policy.Limit{Sliding: true}), time.Minute},
		"a strict window":           {fivePer(time.Minute, policy.Limit{Strict: true}), time.Minute},
		"a bucket":                  {fivePer(time.Minute, policy.Limit{Burst: 5}), time.Minute},
		"a ban of 30 min":           {fivePer(time.Second, policy.Limit{Ban: 30 * time.Minute}), 30 * time.Minute},
		"a ban of under one minute": {fivePer(time.Second, policy.Limit{Ban: 40 * time.Second}), 40 * time.Second},
	} {
		for _, members := range [][]string{{"a"}, {"a", "b", "c"}} {
			inWorld(t, func(w *world) {
				w.limits, w.members = c.limits, members
				restart := w.onDisks()
				time.Sleep(time.Second) // a limit of a second is not exact while its keys move to the nodes that join
				keys := []string{"k", "l", "m", "n"}
				for _, key := range keys {
					w.nodes["a"].expect(name, key, 5)
				}
				restart()
				time.Sleep(2 * time.Second)
				for _, n := range w.all() {
					for _, key := range keys {
						n.expect(name+", after the restart", key, 0)
					}
				}
				time.Sleep(c.ends + 5*time.Second)
				w.nodes["a"].expect(name+", at its end", "k", 5)
			})
		}
	}
}

func TestAHoldSurvivesAGracefulRestartWithItsCount(t *testing.T) {
	for _, period := range []time.Duration{time.Minute, 15 * time.Minute} {
		inWorld(t, func(w *world) {
			w.limits = fivePer(period, policy.Limit{CountStatus: []int{401}})
			restart := w.onDisks()
			l := w.nodes["a"].Service().Limits()
			charges, _ := l.Entries[0].AppendCharges(nil, l.Entries[0].Hash([]byte("k")), "", 5)
			charges[0].HoldFor(time.Minute)
			if !l.Decide(w.t.Context(), charges) {
				w.t.Fatal("the first request is refused")
			}
			restart()
			b := w.nodes["b"]
			b.expect("while the hold is open", "k", 0)
			if open, err := b.Service().Limits().SettleStatus(w.t.Context(), keylimit.HoldOf(charges), 200); !open || err != nil {
				t.Errorf("%v: the hold is open: %v, %v", period, open, err)
			}
			time.Sleep(time.Second)
			b.expect("after the hold is freed", "k", 5)
		})
	}
}

func TestOnlyCountsThatOutlastARecoveryAreSavedPeriodicallyAndReportedAsLost(t *testing.T) {
	for name, c := range map[string]struct {
		limits []policy.Limit
		want   bool
	}{
		"a window of a minute":           {fivePer(time.Minute, policy.Limit{}), false},
		"a bucket that fills in 1 min":   {fivePer(time.Minute, policy.Limit{Burst: 5}), false},
		"a ban of 40 s":                  {fivePer(time.Second, policy.Limit{Ban: 40 * time.Second}), false},
		"a window of 15 min":             {fivePer(15*time.Minute, policy.Limit{}), true},
		"a bucket that fills in 4.8 min": {fivePer(time.Minute, policy.Limit{Burst: 24}), true},
		"a ban of 30 min":                {fivePer(time.Second, policy.Limit{Ban: 30 * time.Minute}), true},
	} {
		inWorld(t, func(w *world) {
			w.limits = c.limits
			start, dir := w.alone()
			a := start()
			a.send("k", 24)
			time.Sleep(saveEvery + time.Second)
			if _, err := os.Stat(filepath.Join(dir, countsFile)); errors.Is(err, fs.ErrNotExist) == c.want {
				t.Errorf("%s: the periodic save: %v", name, err)
			}
			for _, when := range []string{"before", "after"} {
				if until := a.CountsKind().Progress().Until; until.IsZero() == c.want {
					t.Errorf("%s, %s a restart: a loss would matter until %v", name, when, until)
				}
				a.stop()
				a = start()
				a.send("k", 24)
			}
		})
	}
}

// Release 697cd6b9 takes a count as strict if its last byte is 1, and otherwise as an ordinary one.
func TestOnlyAndAllStrictCountsEndInAOne(t *testing.T) {
	for _, s := range []replication.Saved{{}, {Strict: true}, {Copy: count.Copy{Persistent: true}}, {Copy: count.Copy{Persistent: true}, Strict: true}} {
		if b := appendBlock(nil, time.Now(), []replication.Saved{s}); (b[len(b)-1] == 1) != s.Strict {
			t.Errorf("%+v ends in %d", s, b[len(b)-1])
		}
	}
}
