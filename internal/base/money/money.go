// Package money adds, parses and formats amounts of dollars in exact integers.
package money

import (
	"errors"
	"math"
	"strconv"
	"strings"
)

// Unit is the unit of key limits that count money. Their amounts are stored in microdollars.
// Budgets cannot use this unit.
const Unit = "USD"

// Amounts of money, in microdollars.
const (
	Dollar = 1_000_000
	Cent   = Dollar / 100
)

// PicoInMicro is the number of picodollars in a microdollar.
const PicoInMicro = 1_000_000

// Sum is a non-negative amount of money. It saturates instead of overflowing.
type Sum struct {
	Micro int64
	Pico  int64 // picodollars in addition to Micro; less than a million
}

// Plus returns s + o.
func (s Sum) Plus(o Sum) Sum {
	pico := s.Pico + o.Pico
	return Sum{Add(Add(s.Micro, o.Micro), pico/PicoInMicro), pico % PicoInMicro}
}

// Minus returns s - o, but at least 0.
func (s Sum) Minus(o Sum) Sum {
	if s = (Sum{s.Micro - o.Micro, s.Pico - o.Pico}); s.Pico < 0 {
		s = Sum{s.Micro - 1, s.Pico + PicoInMicro}
	}
	if s.Micro < 0 {
		return Sum{}
	}
	return s
}

// Add returns a + b for non-negative numbers, saturating at math.MaxInt64.
func Add(a, b int64) int64 { return a + min(b, math.MaxInt64-a) }

// CeilMicro returns the amount in microdollars, rounded up.
func (s Sum) CeilMicro() int64 { return Add(s.Micro, min(s.Pico, 1)) }

// String formats the exact amount in dollars, such as 12.50 or 0.00000015.
func (s Sum) String() string { return string(s.appendTo(nil)) }

// StringOrEmpty is like String, but returns "" for 0.
func (s Sum) StringOrEmpty() string {
	if s == (Sum{}) {
		return ""
	}
	return s.String()
}

func (s Sum) appendTo(dst []byte) []byte {
	// To print the fraction with its leading zeros, add one dollar to it. The resulting leading
	// digit 1 is then overwritten with the decimal point.
	const one = Dollar * PicoInMicro
	dst = strconv.AppendInt(dst, s.Micro/Dollar, 10)
	point := len(dst)
	dst = strconv.AppendInt(dst, one+s.Micro%Dollar*PicoInMicro+s.Pico, 10)
	for dst[point] = '.'; len(dst) > point+len(".00") && dst[len(dst)-1] == '0'; {
		dst = dst[:len(dst)-1]
	}
	return dst
}

// ParseSum is the inverse of String. It returns 0 for invalid text.
func ParseSum(text string) Sum {
	whole, fraction, _ := strings.Cut(text, ".")
	dollars, _ := strconv.ParseInt(whole, 10, 64)
	pico, _, _ := Decimal("0."+fraction, 12)
	return Sum{Micro: min(max(dollars, 0), math.MaxInt64/Dollar) * Dollar}.Plus(Sum{pico / PicoInMicro, pico % PicoInMicro})
}

// AppendDollars appends an amount of microdollars in the notation of configuration files: $500,
// $0.50 or $0.000125.
func AppendDollars(dst []byte, micro int64) []byte {
	dst = append(dst, '$')
	if micro%Dollar == 0 {
		return strconv.AppendInt(dst, micro/Dollar, 10)
	}
	return Sum{Micro: micro}.appendTo(dst)
}

// FormatDollars is like AppendDollars, but returns a string.
func FormatDollars(micro int64) string { return string(AppendDollars(nil, micro)) }

// Errors of Decimal, worded to follow the name of a field.
var (
	errNumber = errors.New("is not a decimal number of 0 or more")
	ErrLarge  = errors.New("is too large")
)

// Decimal parses a number such as 2.5 or 1.25e-7, and returns it multiplied by 10^shift. exact is
// false if the result had to be rounded to the nearest integer.
func Decimal(text string, shift int) (n int64, exact bool, err error) {
	const maxLength, maxDigits = 64, 18
	number, power, hasPower := strings.Cut(strings.ToLower(text), "e")
	whole, fraction, _ := strings.Cut(number, ".")
	digits := whole + fraction
	if digits == "" || len(text) > maxLength || strings.Trim(digits, "0123456789") != "" {
		return 0, false, errNumber
	}
	if hasPower {
		p, err := strconv.ParseInt(power, 10, 16)
		if err != nil {
			return 0, false, errNumber
		}
		shift += int(p)
	}
	digits = strings.TrimLeft(digits, "0")
	kept := len(digits) - len(fraction) + shift
	switch {
	case digits == "" || kept < 0:
		return 0, digits == "", nil
	case kept > maxDigits:
		return 0, false, ErrLarge
	}
	digits += strings.Repeat("0", max(kept-len(digits), 0))
	n, _ = strconv.ParseInt("0"+digits[:kept], 10, 64) // cannot fail: the length and the digits were checked above
	rest := digits[kept:]
	if rest >= "5" {
		n++
	}
	return n, strings.Trim(rest, "0") == "", nil
}
