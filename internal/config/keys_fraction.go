package config

import (
	"fmt"
	"math/big"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// An amount is stored as a whole number per period, so 2.5/s becomes 5/2s, which every release can read.
// Both mean the same only for a token bucket, whose size follows its rate. A window of 5/2s admits 5 at once.

// readFraction sets a to the rate in the shortest multiple of the period in which it is whole.
func (a *KeyAmount) readFraction(rate *big.Rat, per policy.Amount) error {
	if per.Calendar != "" {
		per.Units = new(big.Int).Quo(rate.Num(), rate.Denom()).Int64()
		above := policy.Amount{Units: per.Units + 1, Calendar: per.Calendar}
		fix := "write " + above.Format(a.Unit)
		if per.Units > 0 {
			fix = fmt.Sprintf("write %s or %s", per.Format(a.Unit), above.Format(a.Unit))
		}
		return yamlfile.Wrong(fmt.Sprintf("%q is a fraction, but a calendar %s counts whole units", a.Written, per.Calendar), fix)
	}
	fits := func(r *big.Rat) bool {
		return r.Num().Cmp(big.NewInt(policy.MaxUnits)) <= 0 && r.Denom().Cmp(big.NewInt(int64(policy.MaxPeriod/per.Period))) <= 0
	}
	if !fits(rate) {
		rate = simplestNear(rate)
	}
	if !fits(rate) {
		return yamlfile.Wrong(fmt.Sprintf("%q has too many decimals", a.Written), "round it")
	}
	a.Amount = policy.Amount{Units: rate.Num().Int64(), Period: per.Period * time.Duration(rate.Denom().Int64())}
	if !rate.IsInt() {
		a.FractionPer = per.Period
	}
	return nil
}

// simplestNear returns the first convergent of x's continued fraction that is within one part in 100,000 of it.
// That recovers 50/3 from 16.6666666666667, which is how a spreadsheet saves a quotient.
func simplestNear(x *big.Rat) *big.Rat {
	tolerance := new(big.Rat).Quo(x, big.NewRat(100_000, 1))
	rest, divisor := new(big.Int).Set(x.Num()), new(big.Int).Set(x.Denom())
	num, lastNum, den, lastDen := big.NewInt(1), big.NewInt(0), big.NewInt(0), big.NewInt(1)
	for { // the last convergent is x itself
		term, remainder := new(big.Int).QuoRem(rest, divisor, new(big.Int))
		rest, divisor = divisor, remainder
		num, lastNum = lastNum.Add(lastNum, new(big.Int).Mul(term, num)), num
		den, lastDen = lastDen.Add(lastDen, new(big.Int).Mul(term, den)), den
		near := new(big.Rat).SetFrac(num, den)
		if off := new(big.Rat).Sub(near, x); off.Abs(off).Cmp(tolerance) <= 0 {
			return near
		}
	}
}

// writtenPeriod returns an Amount with only the period as it was written.
func (a KeyAmount) writtenPeriod() policy.Amount {
	if a.FractionPer > 0 {
		return policy.Amount{Period: a.FractionPer}
	}
	return policy.Amount{Period: a.Amount.Period, Calendar: a.Amount.Calendar}
}

// fractionProblem returns an error and its fix if a is a fraction, but would not be the token bucket
// beside the key's other amounts.
func (a KeyAmount) fractionProblem(bucket bool, others []policy.Amount) (what, fix string) {
	if a.FractionPer == 0 {
		return "", ""
	}
	whole := a.Amount.Format(a.Unit)
	if !bucket {
		return a.Written + " is a fraction, but this limit counts in windows", fmt.Sprintf("write %s, or add burst to the limit, which makes it a token bucket", whole)
	}
	for _, other := range others {
		switch {
		case other.Period == 0 || other.Period > a.Amount.Period:
		case other.Period < a.FractionPer:
			return a.Written + " is a fraction, but only the amount with the shortest period is a token bucket", "write " + whole
		default:
			return fmt.Sprintf("%s is stored as %s, whose period must be shorter than that of %s", a.Written, whole, other.Format(a.Unit)), "write fewer decimals"
		}
	}
	return "", ""
}

// mayBeWrittenPer reports whether some decimal number per the period is stored as this amount.
func mayBeWrittenPer(stored policy.Amount, period time.Duration) bool {
	if stored.Period%period != 0 {
		return false
	}
	rate := big.NewRat(stored.Units, int64(stored.Period/period))
	_, isDecimal := rate.FloatPrec()
	return isDecimal && rate.Num().Int64() == stored.Units
}

// NewAmounts are amounts that take the place of others in a key limit. Its methods differ from those of
// [policy.Allowed] in that a new 2.5/s replaces 3/s. A new 3/s does not replace a stored 5/2s, because that may
// have been written so.
type NewAmounts struct {
	Allowed policy.Allowed
	written KeyAmounts
	bucket  bool
}

func (a KeyAmounts) in(l *policy.Limit) NewAmounts { return NewAmounts{a.allowed(), a, l.IsBucket()} }

// Dropped is [policy.Allowed.Dropped].
func (n NewAmounts) Dropped(before policy.Allowed) []policy.Amount {
	if a, found := n.bucketAmount(before); found && a.FractionPer > 0 && mayBeWrittenPer(before.Amounts[0], a.FractionPer) {
		before.Amounts = before.Amounts[1:]
	}
	return n.Allowed.Dropped(before)
}

// Keeping returns the amounts together with those that Dropped reports. It fails if one of those would be
// the token bucket in place of a fraction.
func (n NewAmounts) Keeping(before policy.Allowed) (policy.Allowed, error) {
	kept := n.Dropped(before)
	for _, a := range n.written {
		if what, fix := a.fractionProblem(n.bucket, kept); what != "" {
			return policy.Allowed{}, yamlfile.Wrong(what, fix)
		}
	}
	return n.Allowed.Keeping(policy.Allowed{Amounts: kept}), nil
}

// bucketAmount returns the new amount with the shortest period, if both it and before's are token buckets.
func (n NewAmounts) bucketAmount(before policy.Allowed) (_ KeyAmount, found bool) {
	hasPeriod := func(a policy.Allowed) bool { return len(a.Amounts) > 0 && a.Amounts[0].Period > 0 }
	if !n.bucket || !hasPeriod(before) || !hasPeriod(n.Allowed) {
		return KeyAmount{}, false
	}
	return n.written[slices.IndexFunc(n.written, func(a KeyAmount) bool { return a.Amount == n.Allowed.Amounts[0] })], true
}

// inPeriodsOf returns the amounts, with a new rate for the token bucket of before in that bucket's period.
func (n NewAmounts) inPeriodsOf(before policy.Allowed) (policy.Allowed, error) {
	a, found := n.bucketAmount(before)
	if !found || a.writtenPeriod().Period > before.Amounts[0].Period {
		return n.Allowed, nil
	}
	old, others := before.Amounts[0], n.Allowed.Amounts[1:]
	if len(others) > 0 && others[0].Period == old.Period { // then a would add a period
		return n.Allowed, nil
	}
	units := big.NewRat(int64(old.Period), int64(a.Amount.Period))
	units.Mul(units, big.NewRat(a.Amount.Units, 1))
	if !units.IsInt() || units.Cmp(big.NewRat(policy.MaxUnits, 1)) > 0 {
		return policy.Allowed{}, yamlfile.Wrong(fmt.Sprintf("%s is no whole number in the period of %s, which cannot change here", a.Written, old.Format(a.Unit)),
			"round it, or edit the file and run subak apply")
	}
	old.Units = units.Num().Int64()
	return policy.Allowed{Amounts: []policy.Amount{old}}.Keeping(policy.Allowed{Amounts: others}), nil
}
