package keyadmin

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/node/overload"
)

// A limit may have a million keys, so a node counts requests by key and class only for a few watched
// keys: those that it has lately refused most, and those for which a survey has asked. The latter
// make the figures complete at nodes that serve a flooded key but refuse nothing. Such a node begins to
// count at the first survey, so its average covers a shorter time at first. A request that another limit
// or a budget refuses is not counted at all, nor are the requests of a node that does not answer.
//
// A single short burst does not appear as a flood. Admitted requests are shown only for limits with
// classes, and a challenge counts as a refusal. Refusals that nginx or HAProxy serves from its cache
// never reach a node, so they are missing from the totals of refusals.

const (
	floodsMethod = "keys.floods"
	floodSpan    = 30 * time.Second
	// A node watches its ownWatched most refused keys, and at most maxWatched keys in all.
	ownWatched, maxWatched = 32, 128
	// watchFor is how long a key stays watched after there was last a reason.
	watchFor = time.Minute
)

// floods holds the watched keys of this node.
type floods struct {
	survey *overload.Survey

	mu      sync.Mutex // guards watched
	watched map[overload.Subject]*watchedKey
}

type watchedKey struct {
	counters keylimit.KeyCounts
	window   *overload.Window
	title    string
	wanted   time.Time
}

// hasFloods reports whether a limit protects an origin, so that its refusals are reported as floods.
func hasFloods(e *keylimit.Entry) bool { return len(e.Classes) > 0 || e.PerHost() }

// classNames returns a single empty name for a limit without classes.
func classNames(e *keylimit.Entry) []string {
	names := make([]string, max(1, len(e.Classes)))
	for k, c := range e.Classes {
		names[k] = c.Name
	}
	return names
}

func (w *watchedKey) counts(classes int) []api.Decisions {
	counts := make([]api.Decisions, classes)
	for k := range counts {
		counts[k] = api.Decisions{Admitted: w.counters[k].Admitted.Load(), Refused: w.counters[k].Refused.Load()}
	}
	return counts
}

func (mgr *Manager) initFloods() {
	cluster := overload.Cluster{Name: mgr.deps.Name, RPC: mgr.deps.RPC, Members: mgr.deps.Members, Peers: mgr.deps.Peers}
	mgr.floods.watched = map[overload.Subject]*watchedKey{}
	mgr.floods.survey = overload.NewSurvey(cluster, overload.Source{Method: floodsMethod, Span: floodSpan, Reports: mgr.floodReports, Describe: mgr.describeFlood})
}

// sampleFloods takes a reading of each watched key, and updates the set of those keys.
func (mgr *Manager) sampleFloods(now time.Time) {
	f, limits := &mgr.floods, mgr.deps.Limits()
	f.mu.Lock()
	defer f.mu.Unlock()
	mgr.watchLocked(now, limits, nil)
	for subject, w := range f.watched {
		w.window.Note(now, w.counts(len(classNames(entryOf(limits, subject.Name)))))
	}
}

func (mgr *Manager) floodReports(asked []overload.Subject) (all []overload.Report) {
	f := &mgr.floods
	limits := mgr.deps.Limits()
	now := time.Now()
	f.mu.Lock()
	defer f.mu.Unlock()
	mgr.watchLocked(now, limits, asked)
	for subject, w := range f.watched {
		r := w.window.Report(subject, now, w.counts(len(classNames(entryOf(limits, subject.Name)))))
		r.Title = w.title
		all = append(all, r)
	}
	return all
}

// watchLocked updates the watched keys, and tells each limit which they are. Afterwards all of them
// belong to one of the limits, and have its classes.
func (mgr *Manager) watchLocked(now time.Time, limits *keylimit.Limits, asked []overload.Subject) {
	f := &mgr.floods
	maps.DeleteFunc(f.watched, func(subject overload.Subject, w *watchedKey) bool {
		e := entryOf(limits, subject.Name)
		return e == nil || now.Sub(w.wanted) > watchFor || !w.window.Continues(classNames(e), w.counts(len(classNames(e))))
	})
	if limits == nil {
		return
	}
	for _, k := range mgr.latelyRefused(limits) {
		f.wantLocked(now, k.entry, k.Hash, k.Address)
	}
	for _, subject := range asked {
		if e := entryOf(limits, subject.Name); e != nil && hasFloods(e) {
			f.wantLocked(now, e, subject.Key, "")
		}
	}
	if excess := len(f.watched) - maxWatched; excess > 0 {
		byAge := slices.SortedFunc(maps.Keys(f.watched), func(a, b overload.Subject) int { return f.watched[a].wanted.Compare(f.watched[b].wanted) })
		for _, subject := range byAge[:excess] {
			delete(f.watched, subject)
		}
	}
	byLimit := map[string]keylimit.Watched{}
	for subject, w := range f.watched {
		if byLimit[subject.Name] == nil {
			byLimit[subject.Name] = keylimit.Watched{}
		}
		byLimit[subject.Name][subject.Key] = &w.counters
	}
	for _, e := range limits.Entries {
		e.Watch(byLimit[e.Name])
	}
}

func (f *floods) wantLocked(now time.Time, e *keylimit.Entry, key uint64, title string) {
	subject := overload.Subject{Name: e.Name, Key: key}
	w := f.watched[subject]
	if w == nil {
		classes := classNames(e)
		w = &watchedKey{window: overload.NewWindow(now, floodSpan, classes, make([]api.Decisions, len(classes)))}
		f.watched[subject] = w
	}
	w.wanted, w.title = now, cmp.Or(title, w.title)
}

type keyOfLimit struct {
	entry *keylimit.Entry
	RefusedKey
}

// latelyRefused returns the keys that this node has refused most in this minute and the last.
func (mgr *Manager) latelyRefused(limits *keylimit.Limits) (keys []keyOfLimit) {
	for _, e := range limits.Entries {
		if hasFloods(e) {
			_, top := mgr.topOver(e.Name, 2, ownWatched)
			for _, k := range top {
				keys = append(keys, keyOfLimit{e, k})
			}
		}
	}
	slices.SortStableFunc(keys, func(a, b keyOfLimit) int { return cmp.Compare(b.Refusals, a.Refusals) })
	return keys[:min(len(keys), ownWatched)]
}

func (mgr *Manager) describeFlood(subject overload.Subject, sum *api.Overloaded) bool {
	e := entryOf(mgr.deps.Limits(), subject.Name)
	if e == nil {
		return false
	}
	key := e.ByID(subject.Key)
	enforced := e.Stricter(key, "")
	allowed, _ := enforced.AllowedFor(key, "")
	sum.Fingerprint = api.Fingerprint(e.Name, subject.Key)
	sum.Unit = "/s"
	sum.Shadow = e.Shadow
	sum.Title = nameOf(e, subject.Key, sum.Title)
	sum.Blocked, sum.RefusalsOnly = allowed.Blocked, len(e.Classes) == 0
	timed := slices.DeleteFunc(slices.Clone(allowed.Amounts), func(a policy.Amount) bool { return a.Period == 0 })
	if byPlan := len(e.Plans) > 0 && allowed == &enforced.Default; len(timed) > 0 && !byPlan && e.Unit == "" && e.CostOf == "" {
		a := slices.MinFunc(timed, func(a, b policy.Amount) int { return cmp.Compare(a.Period, b.Period) })
		sum.Limit, sum.PeriodSeconds = float64(a.Units)/a.Period.Seconds(), int64(a.Period/time.Second)
	}
	return true
}

// collectFloods surveys the flooded keys of the named limit, or of all limits if name is "". It
// returns nil if no such limit reports floods.
func (mgr *Manager) collectFloods(ctx context.Context, limits *catalog, name string) *api.Overload {
	if !slices.ContainsFunc(limits.entries(), func(e *keylimit.Entry) bool { return hasFloods(e) && (name == "" || name == e.Name) }) {
		return nil
	}
	all := mgr.floods.survey.Collect(ctx)
	all.List = slices.DeleteFunc(slices.Clone(all.List), func(o api.Overloaded) bool { return name != "" && o.Name != name })
	return &all
}
