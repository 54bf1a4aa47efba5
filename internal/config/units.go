package config

import (
	"cmp"
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/base/yamlfile"
)

// Unit is the unit of a budget's rate, such as requests or bytes per second.
type Unit string

// The built-in units. Other units are stored as " NAME/s", with a leading space, so that any unit
// can be appended to a number. Costs are whole units.
const (
	Requests Unit = "/s"
	Bytes    Unit = "B/s"
)

// namedUnit matches a unit such as "tokens" or "k tokens". It requires a lower-case plural, so that
// most typos in built-in units are still errors.
var namedUnit = regexp.MustCompile(`^(?:([kKMGT])\s+)?([a-z][a-z-]{2,11}s|ms)$`)

func (u Unit) noun() string {
	switch u {
	case Requests:
		return "requests"
	case Bytes:
		return "bytes"
	}
	return strings.TrimSpace(strings.TrimSuffix(string(u), "/s"))
}

// MaxRate is the largest configurable rate, 10^11 units per second, which is the maximum that a
// bucket can enforce. Sums over nodes and classes stay far from overflow.
const MaxRate = bucket.MaxRate

// Amount is a rate with the unit it was written in, such as 20000/s or 5MB/s.
type Amount struct {
	Rate allocator.Rate // micro-units per second, 0 to MaxRate
	Unit Unit
}

const (
	rateFix    = "write a number and a unit, such as 20000/s, 1.2k/s, 600/min, 0.3/s, 5MB/s or 100Mbit/s"
	percentFix = "write a percentage such as 70% or 0.5%"
)

// prefix returns the multiplier of a unit prefix such as k or Mi.
func prefix(word string) (scale int64, ok bool) {
	scale, ok = map[string]int64{
		"": 1, "k": 1e3, "K": 1e3, "M": 1e6, "G": 1e9, "T": 1e12,
		"Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30, "Ti": 1 << 40,
	}[word]
	return scale, ok
}

// ParseAmount parses a rate exactly. A rate with a period above a second is rounded down to
// micro-units per second, so that the limit is never exceeded. A per-second rate finer than a
// micro-unit is rejected.
func ParseAmount(s string) (Amount, error) {
	bad := func(what string) (Amount, error) { return Amount{}, yamlfile.Wrong(what, rateFix) }
	if err := cmp.Or(notInDollars(s), checkSeparators(s)); err != nil {
		return Amount{}, err
	}
	left, per, ok := cutRate(s)
	if !ok {
		return bad(fmt.Sprintf("%q has no unit", s))
	}
	period, ok := periodSeconds(strings.TrimSpace(per))
	if !ok && calendarPeriod(per) != "" {
		return Amount{}, yamlfile.Wrong(fmt.Sprintf("%q is not a rate, because months differ in length", s),
			fmt.Sprintf("write a rate such as 100/s here; then add allowances: [%s] to the budget or, for each tenant, a key limit with per: {tenant: true}", s))
	}
	if !ok {
		return bad(fmt.Sprintf("%q has an unknown time unit %q", s, strings.TrimSpace(per)))
	}
	mantissa, decimals, word, ok := cutNumber(strings.TrimSpace(left))
	if !ok {
		return bad(fmt.Sprintf("%q does not start with a plain decimal number", s))
	}
	unit, scale, divisor, err := unitOf(word, s)
	if err != nil {
		return Amount{}, err
	}
	n := new(big.Int).Mul(mantissa, big.NewInt(scale))
	n.Mul(n, big.NewInt(int64(allocator.Unit)))
	n, rest := n.QuoRem(n, new(big.Int).Mul(pow10(decimals), big.NewInt(period*divisor)), new(big.Int))
	inexactPerSecond := rest.Sign() != 0 && period == 1 // only longer periods are rounded
	roundedToZero := n.Sign() == 0 && mantissa.Sign() != 0
	if inexactPerSecond || roundedToZero {
		return bad(fmt.Sprintf("%q is finer than a millionth per second", s))
	}
	if n.Cmp(big.NewInt(int64(MaxRate))) > 0 {
		return Amount{}, yamlfile.Wrong(fmt.Sprintf("%q is above the largest rate, 10^11 per second", s), "write a smaller rate")
	}
	return Amount{allocator.Rate(n.Int64()), unit}, nil
}

// unitOf parses the prefix and unit between a rate's number and its slash. The rate is number *
// scale / divisor. whole is the entire text, for messages.
func unitOf(word, whole string) (unit Unit, scale, divisor int64, err error) {
	written := word
	unit = Requests
	divisor = 1
	word = plainUnit(word)
	switch named := namedUnit.FindStringSubmatch(word); {
	case strings.HasSuffix(word, "bit"):
		unit = Bytes
		divisor = 8
		word = strings.TrimSuffix(word, "bit")
	case strings.HasSuffix(word, "B"):
		unit, word = Bytes, strings.TrimSuffix(word, "B")
	case requestWord.MatchString(word):
		word = requestWord.ReplaceAllString(word, "")
	case strings.HasSuffix(word, "bytes"), strings.HasSuffix(word, "bits"): // plainUnit has converted valid spellings to B and bit
	case strings.HasSuffix(word, "tokens") && len(word) == len("ktokens"):
		unit, word = " tokens/s", word[:1]
	case named != nil:
		unit, word = Unit(" "+named[2]+"/s"), named[1]
	case strings.HasSuffix(word, "b"):
		return "", 0, 0, yamlfile.Wrong(fmt.Sprintf("%q may mean bits or bytes", whole), "write Mbit/s for bits or MB/s for bytes")
	}
	scale, ok := prefix(strings.TrimSpace(word))
	if !ok {
		return "", 0, 0, errUnit(written, whole)
	}
	return unit, scale, divisor, nil
}

// maxDigits limits the length of a number, to bound parsing time.
const maxDigits = 30

var leadingNumber = regexp.MustCompile(`^\d*\.?\d*`)

// cutNumber splits s into a decimal number, as mantissa and count of decimals,
// and the text behind it. It takes no sign, exponent or separator.
func cutNumber(s string) (mantissa *big.Int, decimals int, rest string, ok bool) {
	number := leadingNumber.FindString(s)
	whole, fraction, point := strings.Cut(number, ".")
	endsWithPoint := point && fraction == ""
	if whole == "" || endsWithPoint || len(number) > maxDigits {
		return nil, 0, "", false
	}
	mantissa, ok = new(big.Int).SetString(whole+fraction, 10)
	return mantissa, len(fraction), strings.TrimSpace(s[len(number):]), ok
}

func pow10(n int) *big.Int {
	return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n)), nil)
}

// String writes the amount so that [ParseAmount] reads the same value back.
func (a Amount) String() string {
	if a.Unit != Bytes {
		return decimal(int64(a.Rate), 6) + string(cmp.Or(a.Unit, Requests))
	}
	prefix, digits := "", 6
	for i, p := range []string{"k", "M", "G", "T"} {
		if next := 9 + 3*i; big.NewInt(int64(a.Rate)).Cmp(pow10(next)) >= 0 {
			prefix, digits = p, next
		}
	}
	return decimal(int64(a.Rate), digits) + prefix + "B/s"
}

// decimal writes n/10^digits without trailing zeros.
func decimal(n int64, digits int) string {
	s := fmt.Sprintf("%0*d", digits+1, n)
	whole, fraction := s[:len(s)-digits], strings.TrimRight(s[len(s)-digits:], "0")
	if fraction == "" {
		return whole
	}
	return whole + "." + fraction
}

// MarshalText is String, for printing the configuration.
func (a Amount) MarshalText() ([]byte, error) { return []byte(a.String()), nil }

// UnmarshalText is ParseAmount.
func (a *Amount) UnmarshalText(text []byte) (err error) {
	*a, err = ParseAmount(string(text))
	return err
}

// Percent is a share in parts per million: 70% is 700,000. Unlimited, which
// only a few fields take, is written "unlimited".
type Percent int64

// Whole is 100%.
const Whole Percent = 1_000_000

// Unlimited is the borrow value that sets no maximum.
const Unlimited Percent = -1

// ParsePercent reads a percentage exactly, to 0.0001%, up to 100000%.
func ParsePercent(s string) (Percent, error) {
	if strings.EqualFold(strings.TrimSpace(s), "unlimited") {
		return Unlimited, nil
	}
	mantissa, decimals, rest, ok := cutNumber(strings.TrimSpace(s))
	switch {
	case !ok:
		return 0, yamlfile.Wrong(fmt.Sprintf("%q is not a percentage", s), percentFix)
	case strings.HasPrefix(rest, ","):
		return 0, errComma(s)
	case rest != "%":
		return 0, yamlfile.Wrong(fmt.Sprintf("%q has no %% sign", s), percentFix)
	}
	n, finer := new(big.Int).QuoRem(mantissa.Mul(mantissa, big.NewInt(10_000)), pow10(decimals), new(big.Int))
	if finer.Sign() != 0 {
		return 0, yamlfile.Wrong(fmt.Sprintf("%q is finer than 0.0001%%", s), "round it to four decimals")
	}
	if n.Cmp(big.NewInt(1000*int64(Whole))) > 0 {
		return 0, yamlfile.Wrong(fmt.Sprintf("%q is above 100000%%", s), percentFix)
	}
	return Percent(n.Int64()), nil
}

// String writes the percentage so that [ParsePercent] reads it back.
func (p Percent) String() string {
	if p < 0 {
		return "unlimited"
	}
	return decimal(int64(p), 4) + "%"
}

// MarshalText is String.
func (p Percent) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText is ParsePercent.
func (p *Percent) UnmarshalText(text []byte) (err error) {
	*p, err = ParsePercent(string(text))
	return err
}

// Portion is a part of a budget, written as a percentage or as a rate.
type Portion struct {
	Amount  Amount  // when IsRate
	Percent Percent // set unless IsRate
	IsRate  bool
	Period  time.Duration // the period of a rate, as in a Limit
	Written string        // the original text of a rate, as in a Limit
}

func (p Portion) isZero() bool {
	if p.IsRate {
		return p.Amount.Rate == 0
	}
	return p.Percent == 0
}

// MarshalText writes whichever form was given.
func (p Portion) MarshalText() ([]byte, error) {
	if p.IsRate {
		return Limit{p.Amount, p.Period, p.Written}.MarshalText()
	}
	return p.Percent.MarshalText()
}

// UnmarshalText reads a percentage or a rate.
func (p *Portion) UnmarshalText(text []byte) (err error) {
	s := string(text)
	if _, _, isRate := cutRate(s); isRate {
		var l Limit
		err = l.UnmarshalText(text)
		*p = Portion{IsRate: true, Amount: l.Amount, Period: l.Period, Written: l.Written}
		return err
	}
	*p = Portion{}
	if strings.Contains(s, ",") {
		return errComma(s)
	}
	if p.Percent, err = ParsePercent(s); err != nil || p.Percent < 0 {
		return yamlfile.Wrong(fmt.Sprintf("%q is neither a percentage nor a rate", s), "write a percentage such as 60% or a rate such as 12000/s")
	}
	return nil
}

// Size is a count of bytes, such as 64KB.
type Size int64

const maxSize = 1 << 50

// sizeUnit matches a size's unit in any letter case. That is unambiguous because sizes, unlike
// rates, are never in bits.
var sizeUnit = regexp.MustCompile(`(?i)^(?:([kmgt])(i?)(?:b|bytes?)|bytes?)$`)

// ParseSize reads a whole count of bytes: 0B, 64KB, 10MiB.
func ParseSize(s string) (Size, error) {
	fix := "write a number and a unit, such as 64KB, 10MB, 1MiB or 0B"
	mantissa, decimals, word, ok := cutNumber(strings.TrimSpace(s))
	if m := sizeUnit.FindStringSubmatch(word); m != nil {
		word = strings.ToUpper(m[1]) + strings.ToLower(m[2]) + "B"
	}
	word, isBytes := strings.CutSuffix(word, "B")
	switch {
	case !ok:
		return 0, yamlfile.Wrong(fmt.Sprintf("%q is not a size", s), fix)
	case strings.HasPrefix(word, ","):
		return 0, errComma(s)
	case !isBytes:
		return 0, yamlfile.Wrong(fmt.Sprintf("%q has no unit of bytes", s), fix)
	}
	scale, ok := prefix(strings.TrimSpace(word))
	if !ok {
		return 0, yamlfile.Wrong(fmt.Sprintf("%q has an unknown unit %q", s, word+"B"), fix)
	}
	n, rest := new(big.Int).QuoRem(mantissa.Mul(mantissa, big.NewInt(scale)), pow10(decimals), new(big.Int))
	switch {
	case rest.Sign() != 0:
		return 0, yamlfile.Wrong(fmt.Sprintf("%q is not a whole number of bytes", s), fix)
	case n.Cmp(big.NewInt(maxSize)) > 0:
		return 0, yamlfile.Wrong(fmt.Sprintf("%q is above the largest size, 1024 TiB", s), "write a smaller one")
	}
	return Size(n.Int64()), nil
}

// String writes the size so that [ParseSize] reads the same value back.
func (s Size) String() string {
	scale, prefixes := int64(1000), []string{"k", "M", "G", "T"}
	if s%1024 == 0 {
		scale, prefixes = 1024, []string{"Ki", "Mi", "Gi", "Ti"}
	}
	n, prefix := int64(s), ""
	for _, p := range prefixes {
		if n == 0 || n%scale != 0 {
			break
		}
		n, prefix = n/scale, p
	}
	return fmt.Sprintf("%d%sB", n, prefix)
}

// MarshalText is String.
func (s Size) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText is ParseSize.
func (s *Size) UnmarshalText(text []byte) (err error) {
	*s, err = ParseSize(string(text))
	return err
}
