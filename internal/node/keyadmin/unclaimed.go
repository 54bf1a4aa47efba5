package keyadmin

import (
	"context"
	"slices"
	"strings"
	"unicode"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/model/api"
)

// This file finds usage that the keys of an export do not account for.

const misspelledNote = "it has no usage, but a key that differs only in case, quotation marks or invisible characters has; " +
	"fix: correct the key, or list both if they are two customers"

// total returns the usage of all keys of a limit. It serves only to check the list of keys: it is too
// low while requests arrive and after a refund of more than a key had used, and it can include lost
// counts and estimates that were lowered after their month had ended.
func (r *monthReader) total(ctx context.Context, e *keylimit.Entry) int64 {
	charged, refunded := e.TotalIDs()
	sums := replication.SumMonth(r.read(ctx, slices.Concat(charged, refunded)))
	var total int64
	for i := range charged {
		total += sums[charged[i]] - sums[refunded[i]]
	}
	return max(0, total)
}

// similarKeys looks up other spellings of the keys that have no usage. It returns the fingerprint of
// a spelling that has usage, by the index of the key.
func (r *monthReader) similarKeys(ctx context.Context, e *keylimit.Entry, texts []string, used []int64) map[int]string {
	var keys []keylimit.Key
	var indexes []int
	for i, text := range texts {
		if used[i] > 0 {
			continue
		}
		for _, other := range otherSpellings(text) {
			if spelt, err := e.Canonical(other); err == nil {
				keys, indexes = append(keys, e.Hash([]byte(spelt))), append(indexes, i)
			}
		}
	}
	similar := map[int]string{}
	for k, units := range r.used(ctx, e, keys) {
		if units > 0 {
			similar[indexes[k]] = api.Fingerprint(e.Name, keys[k].ID)
		}
	}
	return similar
}

// otherSpellings returns what a key may have been before a spreadsheet or an editor changed it.
func otherSpellings(text string) []string {
	visible := strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, text)
	bare := strings.TrimFunc(visible, func(r rune) bool { return r == ' ' || r == '`' || unicode.Is(unicode.Quotation_Mark, r) })
	if bare == "" {
		return nil
	}
	capitalized := []rune(strings.ToLower(bare))
	capitalized[0] = unicode.ToUpper(capitalized[0])
	all := []string{visible, bare, strings.ToLower(bare), strings.ToUpper(bare), string(capitalized)}
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(other string) bool { return other == text })
}
