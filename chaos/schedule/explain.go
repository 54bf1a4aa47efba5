package schedule

import (
	"fmt"
	"strings"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/chaos"
	"github.com/subak-io/subak/internal/sim"
)

// shrinkTries is the maximum number of replays while shrinking. One replay takes about a
// millisecond.
const shrinkTries = 6000

// Explain runs a seed again and describes it.
func (r *Runner) Explain(seed uint64, mode chaos.Mode, steps int) string {
	full, res := r.Record(seed, mode, steps)
	if res.Violation == nil {
		return r.Describe(seed, mode, full)
	}
	short := r.Shrink(seed, mode, full, res.Violation.Checker)
	return fmt.Sprintf("%v\nshrunk from %d to %d actions:\n%s\nschedule, as sim --schedule reads it:\n%s\n"+
		"replay: go run ./chaos/sim --mode %v --seed %d --steps %d --takeover=%v --profile=%s -v\n",
		res.Violation, len(full), len(short), r.Describe(seed, mode, short), chaos.Format(short), mode, seed, steps, r.Takeover, r.Profile)
}

// Describe replays a schedule and returns its log.
func (r *Runner) Describe(seed uint64, mode chaos.Mode, schedule []Action) string {
	w := r.adversary(seed, mode, &chaos.LogTail{}).w.applyAll(schedule)
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d, mode %v, profile %s: %d names, %d budgets, clocks within %d ppm, terms %v, disks %v\n",
		seed, mode, w.profile, w.nodes, w.budgets, sim.Rho(w.eps), w.terms[:w.nodes], w.hasDisk[:w.nodes])
	fmt.Fprintf(&b, "%d actions, %v of true time, trace %016x: %v\n", w.acted, time.Duration(w.t).Round(time.Millisecond), uint64(w.hash), w.failed)
	fmt.Fprintf(&b, "%s\nprocesses at the end:%s\n", w.log, w.describeProcesses())
	return b.String()
}

// Shrink removes actions from a failing schedule as long as the same checker still reports a
// violation.
func (r *Runner) Shrink(seed uint64, mode chaos.Mode, schedule []Action, checker string) []Action {
	return chaos.Shrink(schedule, shrinkTries, func(s []Action) bool {
		v := r.Replay(seed, mode, s).Violation
		return v != nil && v.Checker == checker
	})
}

// logAction logs an action, if logging is enabled.
func (w *world) logAction(a Action) {
	if w.log == nil {
		return
	}
	switch a.Kind {
	case Pass: // the timestamp of the next line shows the elapsed time
	case Publish, Edit, Start, Crash: // these actions write their own log lines
	case Deliver:
		w.logf("n%d receives #%d", a.Node, a.Ref)
	case Demand:
		w.logf("n%d demands %d of b%d", a.Node, a.Arg, a.Ref)
	case Skew:
		w.logf("n%d clock at %+d ppm", a.Node, a.Arg)
	default:
		w.logf("n%d %s", a.Node, a.Kind)
	}
}

// logRow logs a gossip row as it is sent.
func (w *world) logRow(r *ledger.Row) {
	if w.log == nil {
		return
	}
	var b strings.Builder
	fmt.Fprintf(&b, "n%d publishes %d/%d at %v", r.Node, r.Inc, r.Seq, r.Epoch)
	if r.Acked {
		b.WriteString(" acked")
	}
	if r.Recovering {
		b.WriteString(" recovering")
	}
	b.WriteString(", heard")
	for k, h := range r.Heard {
		if h.Inc != 0 && ledger.NodeID(k) != r.Node {
			fmt.Fprintf(&b, " n%d:%d/%d", k, h.Inc, h.Seq)
		}
	}
	for i, s := range r.Sections {
		fmt.Fprintf(&b, "; [%d] C %d D %d", i, s.Ceiling, s.Demand)
		for _, x := range s.Loans {
			fmt.Fprintf(&b, " lends %d to n%d", x.Amount, x.To)
		}
		for _, c := range s.Caps {
			fmt.Fprintf(&b, " caps n%d at %d from %d", c.Lender, c.Amount, c.Seq)
		}
	}
	fmt.Fprintf(&b, "; wait %d", r.Extra)
	if p := w.procs[r.Node]; w.Takeover && p != nil {
		b.WriteString("; votes")
		for k := range ledger.NodeID(w.nodes) {
			fmt.Fprintf(&b, " %v", p.l.VoteOf(r.Node, k))
		}
	}
	w.logf("%s", b.String())
}
