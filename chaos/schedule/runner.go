package schedule

import (
	"time"

	"github.com/subak-io/subak/chaos"
	"github.com/subak-io/subak/internal/sim"
)

// Options configure the simulations of a [Runner].
type Options struct {
	// Profile is the name of the only profile to use. If it is empty, each seed chooses one.
	Profile string
	// Takeover gives each budget of each epoch a random takeover setting (the fraction of an absent
	// node's base share that its peers may use), and adds graceful stops. If it is false, no random
	// numbers are drawn for takeover.
	Takeover bool

	broken injectedBug // a bug in the simulated I/O layer that a test injects on purpose
}

// Runner implements [chaos.Runner] with this package's adversary, which delivers messages in
// arbitrary order.
type Runner struct {
	Options
	profiles []Profile
	shares   []int     // the selection weights of the profiles
	outage   *Profile  // the profile of one seed in outageEvery, or nil
	forcing  []Profile // profiles that half of the seeds use in the mode forced-removal
}

// New returns a runner.
func New(o Options) *Runner {
	r := &Runner{Options: o, profiles: Profiles(), forcing: witnessProfiles(base())}
	if p, ok := ByName(o.Profile); ok {
		r.profiles = []Profile{p}
		r.shares = []int{1}
		r.forcing = nil
		return r
	}
	r.outage = new(outageProfile(base()))
	for _, p := range r.profiles {
		r.shares = append(r.shares, p.Share)
	}
	return r
}

// Counters lists the counters of a run.
func (r *Runner) Counters() []chaos.Counter {
	return chaos.Counters((&world{Options: r.Options}).counted()...)
}

func (w *world) counted() []any {
	if w.Takeover {
		return []any{w.seen, w.seenTakeover}
	}
	return []any{w.seen}
}

// Run simulates one seed.
func (r *Runner) Run(seed uint64, mode chaos.Mode, steps int) chaos.Result {
	ad := r.adversary(seed, mode, nil)
	ad.run(steps)
	return ad.w.result()
}

// Record runs a seed and returns its schedule.
func (r *Runner) Record(seed uint64, mode chaos.Mode, steps int) ([]Action, chaos.Result) {
	ad := r.adversary(seed, mode, nil)
	ad.w.record = true
	ad.run(steps)
	return ad.w.done, ad.w.result()
}

// Replay runs a schedule in the world of a seed.
func (r *Runner) Replay(seed uint64, mode chaos.Mode, schedule []Action) chaos.Result {
	return r.adversary(seed, mode, nil).w.applyAll(schedule).result()
}

// adversary returns the adversary of a seed, with the profile that the seed chooses.
func (r *Runner) adversary(seed uint64, mode chaos.Mode, log *chaos.LogTail) *adversary {
	rng := sim.NewRand(seed*31 + uint64(mode))
	p := &r.profiles[rng.Weighted(r.shares)]
	if r.forcing != nil && mode == chaos.ForcedRemoval && rng.Chance(50) {
		p = &r.forcing[rng.IntN(len(r.forcing))]
	}
	if r.outage != nil && seed%outageEvery == outageEvery-1 {
		p = r.outage
	}
	return r.newAdversary(seed, mode, p, log)
}

// applyAll executes the actions of a schedule, and returns w.
func (w *world) applyAll(schedule []Action) *world {
	for _, a := range schedule {
		w.act(a)
	}
	return w
}

func (w *world) result() chaos.Result {
	return chaos.Result{
		Seed: w.seed, Mode: w.mode, Profile: w.profile, Steps: w.step, Actions: w.acted, Virtual: time.Duration(w.t),
		Hash: uint64(w.hash), PeakPPM: w.peak, Seen: chaos.Counts(w.counted()...), Violation: w.failed,
	}
}
