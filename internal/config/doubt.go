package config

import (
	"fmt"
	"regexp"
	"strings"
)

// Spellings that are valid, and that people often write with another meaning in mind.
var (
	billions = regexp.MustCompile(`^(\d{1,3}(?:\.\d+)?) ?B$`)
	// Few would write so much for a minute; 30r/m is nginx's spelling.
	muchPerM = regexp.MustCompile(`^(\d{5,}|[\d.]+ ?[kKMGT])[^/]*/\s*m$`)
)

// doubt returns a warning about the spelling of a rate or an allowance, or "".
func doubt(text string) string {
	text = strings.TrimSpace(text)
	amount, per, _ := cutRate(text)
	amount, per = strings.TrimSpace(amount), strings.TrimSpace(per)
	if m := billions.FindStringSubmatch(amount); m != nil {
		return fmt.Sprintf("B means bytes, not a billion; for %s billion requests write %sG/%s, and to confirm bytes write them in kB", m[1], m[1], per)
	}
	if muchPerM.MatchString(text) {
		return fmt.Sprintf("m means a minute, not a month; write %s/min to confirm that, or allowances: [%s/month]", amount, amount)
	}
	return ""
}

// Doubt implements [strict.Doubter].
func (Amount) Doubt(text string) string { return doubt(text) }

// Doubt implements [strict.Doubter].
func (Portion) Doubt(text string) string { return doubt(text) }

// Doubt implements [strict.Doubter]. A key's limit takes a month as it takes a minute.
func (KeyAmount) Doubt(text string) string {
	return strings.NewReplacer("allowances: [", "", "/month]", "/month").Replace(doubt(text))
}

// Doubt implements [strict.Doubter].
func (Allowance) Doubt(text string) string { return doubt(text) }
