package entitlement

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/ballot"
	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// updateSteps sets the schedule of usable capacity in loan book b, from the current majorities of
// takeover votes.
func (t *Tenure) updateSteps(now int64, b *loanbook.Book) {
	own := t.steps[:0]
	hard, hasTakeover := t.HardPart(b)
	for i, from := 0, now; hasTakeover && i <= len(t.ends); i++ {
		s := loanbook.Step{Until: model.Forever, Rate: hard}
		if i < len(t.ends) {
			s.Until = t.ends[i]
		}
		if !t.handedOver {
			if from < t.until {
				s.Rate = b.Ceiling()
			}
			s.Rate = min(model.AddSat(s.Rate, t.portion(from, b)), model.MaxRate)
		}
		if n := len(own); n > 0 && own[n-1].Rate == s.Rate {
			own = own[:n-1]
		}
		own, from = append(own, s), s.Until
	}
	t.steps = own
	b.SetOwnSteps(now, own, t.horizon)
}

// HardPart returns the part of b's ceiling that this node may use without takeover votes.
// hasTakeover is set if the budget has takeover in any of the config epochs in t.rosters.
func (t *Tenure) HardPart(b *loanbook.Book) (hard allocator.Rate, hasTakeover bool) {
	hard = b.Ceiling()
	var softPPM int64
	for _, r := range t.rosters {
		if spec := r.takeoverOf(b); spec != nil {
			hasTakeover = true
			hard = min(hard, spec.Base[r.self]-spec.Soft(r.self))
			if spec.Least != nil { // a lower bound for the soft part says nothing about the hard part
				hard = 0
			}
			softPPM = max(softPPM, spec.SoftPPM)
		}
	}
	// A ceiling that has followed a higher limit keeps its proportions (rule "own-fraction").
	//mutant:own-fraction/soft set 0
	softest := allocator.Rate(softPPM)
	const whole = allocator.Rate(allocator.Whole)
	hard = max(hard, model.Fraction(b.Ceiling(), whole-softest, whole))
	if hasTakeover && t.returning {
		hard = 0
	}
	return hard, hasTakeover
}

// HardPPM returns the part of b's ceiling, in parts per million, that needs no votes in the adopted epoch
// or in any of t.rosters.
func (t *Tenure) HardPPM(b *loanbook.Book) int64 {
	hard := allocator.Whole
	for _, r := range append(slices.Clip(t.rosters), t.currentElectorate()) {
		if spec := r.takeoverOf(b); spec != nil {
			//mutant:quick-hard-part drop
			hard = min(hard, allocator.Whole-spec.SoftPPM)
		}
	}
	return hard
}

// DeferPortions keeps this node from taking over absent nodes' bases until the given time.
func (t *Tenure) DeferPortions(until int64) { t.portionsFrom = max(t.portionsFrom, until) }

// portion returns how much of absent nodes' bases this node may use at the given time. During a
// configuration change, it computes the amount for each config epoch in t.rosters and returns the
// minimum.
func (t *Tenure) portion(at int64, b *loanbook.Book) allocator.Rate {
	if t.absent == 0 || t.books.Frozen() || t.now < t.portionsFrom || !t.rostersComplete() {
		return 0
	}
	minimum := model.MaxRate
	for _, r := range t.rosters {
		spec := r.takeoverOf(b)
		if spec == nil {
			return 0
		}
		free, others := t.divide(at, r.epoch, spec)
		amount := model.Fraction(free, spec.Base[r.self], others)
		// Like a base, a portion is a fraction of the limit, and follows a higher one (rule "own-fraction").
		if t.chain.Epoch().Scales && !t.chain.IsActive() && t.chain.Position() >= 0 {
			amount = max(amount, model.Fraction(b.Limit(), amount, spec.Limit()))
		}
		minimum = min(minimum, amount)
	}
	return minimum
}

// divide returns the capacity that may be taken over from absent members (free), and the sum of the
// remaining members' bases (others). Each remaining member gets free*base/others (rule "portions").
// A node takes its portion only while a majority votes it alive, so every node includes it in
// others. The portions therefore add up to at most free.
func (t *Tenure) divide(at int64, e *model.Epoch, spec *model.Budget) (free, others allocator.Rate) {
	others = spec.Limit() // subtracting from the limit errs on the safe side if the bases are lower bounds
	for i, k := range e.Roster {
		if !t.remains(at, k) {
			others -= spec.Base[i]
			free += t.freedBy(at, k, spec, i)
		}
	}
	return free, others
}

func (t *Tenure) remains(at int64, k int) bool {
	//mutant:portions set # && $0.peers.Live($1, $2) at 2
	return k == t.cfg.Self || t.Verdict(at, k) == ballot.NoVote
}

// freedBy returns how much of node k's capacity the other nodes may take over at the given time.
// position is k's index in the member list.
func (t *Tenure) freedBy(at int64, k int, spec *model.Budget, position int) allocator.Rate {
	switch t.Verdict(at, k) {
	case ballot.Left:
		return spec.Base[position]
	case ballot.Gone:
		return spec.Soft(position)
	default:
		return 0
	}
}

// EachPortion calls visit for each part of an absent node's base, in budget b, that this node or a
// live peer has taken over. Call it only while this node itself has taken over such a part.
func (t *Tenure) EachPortion(now int64, b *loanbook.Book, visit func(from, to int, amount allocator.Rate)) {
	r := t.rosters[0]
	spec := r.takeoverOf(b)
	_, others := t.divide(now, r.epoch, spec)
	// A peer shows that it uses a portion by offering a ceiling above its own base.
	usesPortion := func(k int, base allocator.Rate) bool {
		if !t.remains(now, k) || !t.peers.Live(now, k) {
			return false
		}
		ceiling, _ := t.peers.Row(k).OfferOf(b)
		return ceiling > base
	}
	for i, from := range r.epoch.Roster {
		free := t.freedBy(now, from, spec, i)
		if free == 0 {
			continue
		}
		for j, to := range r.epoch.Roster {
			if j == r.self || usesPortion(to, spec.Base[j]) {
				visit(from, to, model.Fraction(free, spec.Base[j], others))
			}
		}
	}
}
