package api

import (
	"cmp"
	"context"
	"encoding/csv"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/csvfile"
	"github.com/subak-io/subak/internal/base/money"
)

// The routes that export a month's usage. Both use POST, so that no key appears in a URL.
const (
	KeyUsagePath    = KeysPath + "usage"
	KeyUsageCSVPath = KeysPath + "usage.csv"
)

// The limits of one request for a month's usage.
const (
	KeyUsageKeysMax  = 100_000
	KeyUsageBytesMax = 16 << 20
)

// KeyUsageRequest asks how much some keys have used in a month.
type KeyUsageRequest struct {
	Name string `json:"name"` // a key limit with a monthly amount
	// Month is this (the default), last, or one of these two months as YYYY-MM.
	Month string   `json:"month,omitempty"`
	Keys  []string `json:"keys"`
}

// KeyUsage is the usage of some keys in one month of the cluster's calendar.
type KeyUsage struct {
	Name  string    `json:"name"`
	Month string    `json:"month"` // as YYYY-MM
	From  time.Time `json:"from"`
	To    time.Time `json:"to"`
	// Unit is the limit's unit, or empty for requests. With USD, the numbers are microdollars.
	Unit string `json:"unit,omitempty"`
	// Gaps explains why usage may be missing for any key.
	Gaps []string `json:"gaps,omitempty"`
	// Missing lists the times whose usage may be missing, oldest first. Usage at other times is exact.
	Missing []Interval `json:"missing,omitempty"`
	// Total is the usage of all keys, listed or not. It is absent if some of the month's counts were
	// stored without totals.
	Total *int64 `json:"total,omitempty"`
	// Unclaimed is the part of Total that none of the listed keys has. It is absent if Total is.
	Unclaimed *int64       `json:"unclaimed,omitempty"`
	Keys      []KeyMonthly `json:"keys"` // in the order of the request
}

// KeyMonthly is one key's usage in a month.
type KeyMonthly struct {
	Fingerprint string `json:"fingerprint,omitempty"`
	// Used is absent if some of the key's usage may be missing.
	Used *int64 `json:"used,omitempty"`
	// AtLeast is the usage that was found. It is a lower bound, so it can always be invoiced.
	AtLeast int64  `json:"at_least"`
	Note    string `json:"note,omitempty"`
	// Resembles is the fingerprint of a key that has usage, is not listed, and differs from this one
	// only in case, quotation marks or invisible characters.
	Resembles string `json:"resembles,omitempty"`
}

// Incomplete returns the number of keys whose usage may be missing.
func (u *KeyUsage) Incomplete() (n int) {
	for _, k := range u.Keys {
		if k.Used == nil {
			n++
		}
	}
	return n
}

// Claim compares the keys with each other and with the total. It sets Unclaimed, and withdraws the
// suspicion of a misspelling if the similar key is listed too.
func (u *KeyUsage) Claim() {
	listed, claimed := make(map[string]bool, len(u.Keys)), int64(0)
	for _, k := range u.Keys {
		if !listed[k.Fingerprint] { // two spellings of one key have the same fingerprint
			listed[k.Fingerprint] = true
			claimed = claimed + k.AtLeast
		}
	}
	for i := range u.Keys {
		if k := &u.Keys[i]; k.Resembles != "" && listed[k.Resembles] {
			k.Resembles, k.Note = "", ""
			if len(u.Gaps) == 0 {
				k.Used = new(k.AtLeast)
			}
		}
	}
	u.Unclaimed = nil
	if u.Total != nil {
		u.Unclaimed = new(max(0, *u.Total-claimed))
	}
}

// FormatUnclaimed returns Unclaimed as the CSV file would show it, or "unknown".
func (u *KeyUsage) FormatUnclaimed() string {
	if u.Unclaimed == nil {
		return "unknown"
	}
	return u.format(*u.Unclaimed)
}

// DescribeUnclaimed returns a sentence on the usage of keys that are not listed, or "" if there is none.
func (u *KeyUsage) DescribeUnclaimed() string {
	switch {
	case u.Total == nil || u.Unclaimed == nil:
		return "the usage of keys that are not listed is unknown, because some counts of this month were stored without totals"
	case *u.Unclaimed == 0:
		return ""
	}
	format := "%s of the month's %s %s belong to no listed key"
	if len(u.Gaps) > 0 { // the total is a lower bound too
		format = "%s of at least %s %s belong to no listed key, or to the missing times"
	}
	return fmt.Sprintf(format, u.FormatUnclaimed(), u.format(*u.Total), cmp.Or(u.Unit, "requests"))
}

// WriteCSV writes a header and one row for each key. keys are those of the request.
func (u *KeyUsage) WriteCSV(w io.Writer, keys []string) error {
	out, unit := csv.NewWriter(w), csvfile.Text(u.Unit)
	if unit == "" {
		unit = "requests"
	}
	gaps, missing := strings.Join(u.Gaps, "; "), FormatIntervals(u.Missing)
	if missing != "" {
		gaps = "at_least is a lower bound: " + gaps
	}
	idle := ""
	if u.Unclaimed != nil && *u.Unclaimed > 0 {
		idle = "no usage, but some usage belongs to no listed key; check this key's spelling"
	}
	_ = out.Write([]string{"key", "month", "used", "unit", "at_least", "fingerprint", "note", "missing"}) // out.Error returns the first error
	for i, k := range u.Keys {
		if k.AtLeast == 0 {
			k.Note = cmp.Or(k.Note, idle)
		}
		used := ""
		notes := []string{gaps, k.Note}
		times := missing
		if k.Used != nil {
			used = u.format(*k.Used)
			notes = notes[1:]
			times = ""
		}
		note := strings.Join(slices.DeleteFunc(notes, func(s string) bool { return s == "" }), ". ")
		_ = out.Write([]string{csvfile.Text(keys[i]), u.Month, used, unit, u.format(k.AtLeast), k.Fingerprint, csvfile.Text(note), times})
	}
	out.Flush()
	return out.Error()
}

func (u *KeyUsage) format(n int64) string {
	if u.Unit == money.Unit {
		return fmt.Sprintf("%d.%06d", n/money.Dollar, n%money.Dollar)
	}
	return strconv.FormatInt(n, 10)
}

// KeyUsage returns a month's usage of any number of keys. It asks for a few thousand at a time, and
// calls progress, unless that is nil, after each response.
func (c *Client) KeyUsage(ctx context.Context, r KeyUsageRequest, progress func(done, all int)) (all KeyUsage, err error) {
	for keys := r.Keys; len(all.Keys) < len(keys); {
		r.Keys = firstBatch(keys[len(all.Keys):])
		part, err := post[KeyUsage](ctx, c, KeyUsagePath, r)
		if err != nil {
			return all, err
		}
		if len(part.Keys) != len(r.Keys) {
			return all, &Garbled{c.address, fmt.Errorf("it has %d keys instead of %d", len(part.Keys), len(r.Keys))}
		}
		// The first total was read before all keys, so requests during the export cannot look unclaimed.
		if len(all.Keys) > 0 && part.Total != nil {
			part.Total = all.Total
		}
		part.Keys = append(all.Keys, part.Keys...)
		part.Gaps = slices.Compact(slices.Sorted(slices.Values(append(all.Gaps, part.Gaps...))))
		part.Missing = MergeIntervals(append(all.Missing, part.Missing...))
		all = part
		r.Month = part.Month // the month may end during the export
		if progress != nil {
			progress(len(all.Keys), len(keys))
		}
	}
	all.Claim()
	return all, nil
}

// firstBatch returns as many keys as fit in a request, even if JSON escapes every byte.
func firstBatch(keys []string) []string {
	const maxKeys, maxBytes = 5000, KeyUsageBytesMax / 8
	n := 0
	for size := 0; n < min(len(keys), maxKeys) && size < maxBytes; n++ {
		size += len(keys[n])
	}
	return keys[:n]
}
