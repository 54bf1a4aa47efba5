package mixed

import (
	"math/rand/v2"
	"slices"
	"time"

	keycount "github.com/subak-io/subak/internal/keys/count"
	"github.com/subak-io/subak/internal/keys/homes"
	"github.com/subak-io/subak/internal/keys/table"
)

// Key limits run in one of this many seeds. Their cores turn five times as often as anything else
// here. They have a random stream of their own, so they change nothing else in a run.
const (
	keyRuns  = 13
	keySlots = 8
	keyTurn  = 100 * time.Millisecond
	// blind is the stated wait of a member that cannot catch up, and a little more.
	blind = 75 * time.Second
)

//nolint:gochecknoglobals // read only
var strictRule = keycount.Rule{Kind: keycount.Sliding, Strict: true, Limit: 7, Period: 20 * time.Second}

// keyLimits is a run's strict key, in every lineage.
type keyLimits struct {
	rand    *rand.Rand // nil if the run has none
	id      uint64
	passed  map[*tally][]int64
	rosters map[*tally][]keyRoster // those that a count may still be recorded under
	refused bool
}

type keyRoster struct {
	names []string
	seen  int64
}

// counter stands in for package keylimits. The released version has none, and a cluster gets key
// limits only when all its nodes are upgraded; here they also stay through a rollback.
type counter struct {
	*homes.Core
	p        *process
	lineage  *tally
	members  []string
	wasWhole bool
}

func newKeyLimits(seed uint64) keyLimits {
	if seed%keyRuns != 0 {
		return keyLimits{}
	}
	k := keyLimits{rand: rand.New(rand.NewPCG(seed, 26)), passed: map[*tally][]int64{}, rosters: map[*tally][]keyRoster{}}
	k.id = k.newID()
	return k
}

func (k *keyLimits) newID() uint64 { return k.rand.Uint64()/(table.Slots/keySlots) | 1 }

// countKeys follows the roster in force, and sends a request of the strict key.
func (p *process) countKeys() {
	w := p.w
	if w.keys.rand == nil || !p.Up || p.released {
		return
	}
	c := p.counter
	if p.Core.Active() == p.Core.Epoch().ID {
		var names []string
		for _, n := range p.Core.Document().Nodes {
			names = append(names, n.Name)
		}
		if c == nil {
			c = &counter{p: p, lineage: p.lineage}
			cfg := homes.Config{Name: p.Name, Life: w.keys.rand.Uint64() | 1, Random: w.keys.rand.Uint64, Send: c.send, Slots: keySlots, Tuning: homes.Tuning{Lots: 1000, Wait: time.Second}}
			c.Core, p.counter = homes.New(cfg, p.Reading(), names), c
			c.turn()
		}
		c.members = names
		c.SetMembers(p.Reading(), names)
	}
	if c == nil {
		return
	}
	if p.stopping != nil {
		c.Leave()
	}
	c.request(w.keys.id, func(ok bool) { w.judgeKey(c.lineage, ok) })
}

func (c *counter) runs() bool { return c.p.process == c.p && c.p.counter == c && c.p.Up }

func (c *counter) turn() {
	if !c.runs() {
		return
	}
	if c.p.Paused == 0 {
		c.ResumeIfExpired(c.p.Reading(), strictRule.Period)
		c.Turn(c.p.Reading())
	}
	c.p.w.after(keyTurn, c.turn)
}

func (c *counter) request(id uint64, done func(ok bool)) {
	now, r := c.p.Reading(), homes.Request{ID: id, Rule: strictRule, Cost: 1}
	if v, decided := c.Take(now, &r); decided {
		done(v.OK)
		return
	}
	c.Wait(now, &r, &homes.Waiter{Done: func(v homes.Verdict) { done(v.OK) }})
	c.Turn(now)
}

func (c *counter) send(name string, packet []byte) {
	w := c.p.w
	i := slices.IndexFunc(w.running, func(q *process) bool { return q.Name == name })
	if i < 0 || w.faults.cut(c.p.ID, w.running[i].ID) || w.keys.rand.Int64N(1_000_000) < w.Net.Loss {
		return
	}
	to, packet := w.running[i].counter, slices.Clone(packet)
	w.after(time.Duration(delay+w.keys.rand.Int64N(w.Net.Late+1)/10), func() {
		if to != nil && to.runs() && to.lineage == c.lineage && to.p.Paused == 0 {
			to.Receive(to.p.Reading(), c.p.Name, packet)
			to.Turn(to.p.Reading())
		}
	})
}

// judgeKey checks the strict key's limit. Clocks may run fast by a hundredth.
func (w *world) judgeKey(t *tally, ok bool) {
	if !ok {
		w.keys.refused = true
		return
	}
	passed := slices.DeleteFunc(w.keys.passed[t], func(at int64) bool { return w.Now-at >= int64(strictRule.Period)/100*98 })
	if w.keys.passed[t] = append(passed, w.Now); len(passed) >= int(strictRule.Limit) {
		w.Fail("strict key", "%v admitted %d in a period, at %v and now\n%s", t, len(passed)+1, passed, w)
	}
}

// watchKeyMemory lets the judge forget when most members of a roster have.
func (w *world) watchKeyMemory() {
	if w.keys.rand == nil {
		return
	}
	for _, t := range w.lineages {
		rosters := slices.DeleteFunc(w.keys.rosters[t], func(r keyRoster) bool { return w.Now-r.seen > int64(strictRule.Period) })
		var remember []string
		for _, p := range w.running {
			c := p.counter
			if c == nil || c.lineage != t || !c.runs() {
				continue
			}
			if c.wasWhole = c.wasWhole || c.Whole(); c.wasWhole {
				remember = append(remember, p.Name)
			}
			rosters = append(slices.DeleteFunc(rosters, func(r keyRoster) bool { return slices.Equal(r.names, c.members) }), keyRoster{c.members, w.Now})
		}
		w.keys.rosters[t] = rosters
		for _, r := range rosters {
			lost := slices.DeleteFunc(slices.Clone(r.names), func(n string) bool { return slices.Contains(remember, n) })
			if 2*len(lost) > len(r.names) && len(w.keys.passed[t]) > 0 {
				w.keys.passed[t], w.seen.KeysForgotten = nil, 1
			}
		}
	}
}

// checkKeysServe checks that once the budgets serve again, a new strict key passes at every node.
func (w *world) checkKeysServe() {
	if w.keys.rand == nil || w.Violation != nil || slices.ContainsFunc(w.running, func(p *process) bool { return p.released }) {
		return
	}
	served := w.await(blind, func() bool {
		passed := 0
		for _, p := range w.running {
			if p.counter != nil {
				p.counter.request(w.keys.newID(), func(ok bool) {
					if ok {
						passed++
					}
				})
			}
		}
		w.Run(keyTurn)
		return passed == len(w.running)
	})
	if !served && w.Violation == nil {
		w.Fail("strict key", "new keys are still refused %v after service has returned\n%s", blind, w)
	}
	if w.keys.refused {
		w.seen.StrictKeyHeld = 1
	}
}
