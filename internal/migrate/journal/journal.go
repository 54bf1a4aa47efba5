// Package journal is the part of package migrate that reads the history of changes in config epochs.
package journal

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/model/api"
)

// Effects recovers the effects of a change from the sentences of its entry. v0.8.0 stores only those. It also drops
// the effects from the entries of later releases when it makes a change. Its wording is fixed, so this function need
// not follow the current one.
func Effects(changes, undo []string) *api.Effects {
	effects := &api.Effects{UndoIsAdvice: slices.ContainsFunc(undo, func(line string) bool { return !strings.HasPrefix(line, "subak ") })}
	for _, line := range changes {
		subject, change, _ := strings.Cut(line, ": ")
		l := api.LimitEffects{Kind: api.OfBudget, Name: strings.TrimPrefix(subject, "budget ")}
		if name, ok := strings.CutPrefix(subject, "key limit "); ok {
			l.Kind, l.Name = api.OfKeyLimit, name
		}
		if last := len(effects.Limits) - 1; last >= 0 && effects.Limits[last].Kind == l.Kind && effects.Limits[last].Name == l.Name {
			l, effects.Limits = effects.Limits[last], effects.Limits[:last]
		}
		l.Lines, l.Settings = append(l.Lines, line), append(l.Settings, parseEffect(change))
		effects.Limits = append(effects.Limits, l)
	}
	for i := range effects.Limits {
		effects.Limits[i].Lines = api.Abbreviate(effects.Limits[i].Lines, api.EffectLinesMax)
	}
	return effects
}

// parseEffect reads a change such as "limit 40/min -> 40/s". What it does not understand may tighten.
func parseEffect(change string) api.SettingEffect {
	before, after, _ := strings.Cut(change, " -> ")
	setting, before, _ := strings.Cut(before, " ")
	e := api.SettingEffect{Setting: setting, Tightens: true}
	was, is := ratesIn(before), ratesIn(after)
	switch {
	case setting == "burst":
		was, is := sizeIn(before), sizeIn(after)
		e.Tightens = was == 0 || is < was
	// These begin the lines that only follow from another, such as "default burst" and "undoes the 9/s that subak limit set".
	case slices.Contains([]string{"period", "default", "undoes", "the", "what"}, setting):
		e.Tightens = false
	case setting == "shadow":
		e.Tightens = after == "no"
	case len(was) > 0:
		e.Tightens = !slices.EqualFunc(was, is, func(was, is float64) bool { return is >= was })
	}
	return e
}

// sizeIn reads a budget's or a key limit's burst, or returns 0.
func sizeIn(text string) float64 {
	if d, err := time.ParseDuration(text); err == nil {
		return d.Seconds()
	}
	size, _ := strconv.ParseFloat(strings.TrimPrefix(text, "$"), 64)
	return size
}

var amountPattern = regexp.MustCompile(`([\d.]+)[^/\d]*/(\w+)`)

// ratesIn returns the amounts in a text, per second.
func ratesIn(text string) (rates []float64) {
	const day = 24 * time.Hour
	named := map[string]time.Duration{"s": time.Second, "min": time.Minute, "h": time.Hour, "hour": time.Hour, "day": day, "month": 30 * day}
	for _, match := range amountPattern.FindAllStringSubmatch(text, -1) {
		amount, err := strconv.ParseFloat(match[1], 64)
		period, known := named[match[2]]
		if !known && err == nil {
			period, err = time.ParseDuration(match[2])
		}
		if err != nil {
			return nil
		}
		rates = append(rates, amount/period.Seconds())
	}
	return rates
}
