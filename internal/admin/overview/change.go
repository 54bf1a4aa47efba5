package overview

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/model/api"
)

const (
	// A change is shown for a day, because a limit that is lowered at night first refuses in the morning.
	shownFor = 24 * time.Hour
	// freshFor is how long it counts as the likely cause.
	freshFor = time.Hour
)

// suspect is the last change that can have made a limit refuse more. Its methods accept nil, which stands for none.
type suspect struct {
	api.PastChange
	limit Subject
	lines []string // the old and new values of the limit
}

func findSuspect(t *table) *suspect {
	for _, r := range t.rows {
		if !r.isTrouble() {
			continue
		}
		if s := lastTightening(r, t.in.History); s != nil && t.in.Status.Time.Sub(s.Time) < shownFor {
			return s
		}
	}
	return nil
}

// lastTightening returns the last change that can refuse more of a row's requests, apart from the
// values that a later change has replaced. Undoing any other change could only refuse more.
func lastTightening(r *row, history []api.PastChange) *suspect {
	replaced := map[string]bool{}
	for _, c := range history {
		at := slices.IndexFunc(c.Effects.Limits, func(l api.LimitEffects) bool { return r.Subject == Subject{l.Kind, l.Name} })
		if at < 0 && c.Effects.Partial { // it may have replaced anything
			return nil
		}
		if at < 0 {
			continue
		}
		l := &c.Effects.Limits[at]
		// Any change of a limit since it was added has replaced a part of that addition.
		stands := func(e api.SettingEffect) bool {
			return !replaced[e.Setting] && (e.Setting != api.SettingAdded || len(replaced) == 0)
		}
		if slices.ContainsFunc(l.Settings, func(e api.SettingEffect) bool { return stands(e) && e.CanRefuse(r.Class) }) {
			return &suspect{c, r.Subject, l.Lines}
		}
		for _, e := range l.Settings {
			replaced[e.Setting] = true
		}
	}
	return nil
}

func (s *suspect) isFresh(now time.Time) bool { return s != nil && now.Sub(s.Time) < freshFor }

func (s *suspect) describe(now time.Time) *api.RecentChange {
	if s == nil {
		return nil
	}
	c := &api.RecentChange{Time: s.Time, Words: fmt.Sprintf("%s, by %s at %s: %s.",
		agoWords(now.Sub(s.Time)), s.By, s.Node, strings.Join(s.lines, "; "))}
	commands := !s.Effects.UndoIsAdvice
	switch {
	case s.Concurrent || len(s.Undo) == 0:
		c.Remedy = api.Remedy{Advice: "It was merged with other changes. To see them all:", Command: "subak change"}
	case commands && s.By != api.ByLimitCommand: // a file or a program still has the value
		c.Remedy = api.Remedy{Advice: "If that was a mistake, correct the value where it came from. To undo it at once:", Command: strings.Join(s.Undo, " && ")}
	case commands:
		c.Remedy = api.Remedy{Advice: "If that was a mistake, undo it:", Command: strings.Join(s.Undo, " && ")}
	default:
		c.Remedy = api.Remedy{Advice: sentence("If that was a mistake, " + strings.Join(s.Undo, "; "))}
	}
	return c
}
