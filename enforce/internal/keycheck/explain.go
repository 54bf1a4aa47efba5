package keycheck

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/dryrun"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Explain describes every limit for the request f, whose keys have been added. It takes the place of Pay,
// and needs no counter. refusal is what Pay would find without a count: an ambiguous key, or a blocked one.
func (h *Check) Explain(f *match.Request) (all []dryrun.KeyLimit, refusal keyapi.Result) {
	for i := 0; h != nil && i < len(h.limits); i++ {
		l := &h.limits[i]
		at := slices.IndexFunc(h.items, func(it item) bool { return it.limit == l })
		if at < 0 {
			all = append(all, l.explainSkipped(f))
			continue
		}
		all = append(all, h.explainItem(&h.items[at], f))
	}
	return all, h.Outcome().Result()
}

func (l *limit) explainSkipped(f *match.Request) dryrun.KeyLimit {
	skipped := dryrun.KeyLimit{Name: l.Name}
	switch {
	case l.OnlyCallers():
		skipped.Because = "it has no per, and so applies only to programs that name it"
	case l.onlyEnvoy:
		skipped.Because = "it reads descriptors, which only Envoy sends"
	case l.readsClearance:
		skipped.Because = "it counts only requests with a clearance"
	case l.matchesRequest(f):
		skipped.Because = "the request is exempt"
	default:
		matches := l.Matches()
		for i := range matches {
			skipped.Missed = append(skipped.Missed, l.conditions[i].explainMiss(&matches[i], entryName("match", i, len(matches)), f))
		}
	}
	return skipped
}

// explainMiss takes the match from which c was compiled.
func (c *condition) explainMiss(m *policy.Match, field string, f *match.Request) dryrun.Missed {
	missed := dryrun.Missed{Field: field, Unmet: unmet(m, f, (*match.Rule).Covers)}
	for i := 0; missed.Unmet == nil && missed.Except == "" && i < len(c.exceptions); i++ {
		if alone := (condition{exceptions: c.exceptions[i : i+1]}); alone.exceptsRequest(f) {
			missed.Except = m.Except[i].String()
		}
	}
	return missed
}

func unmet(m *policy.Match, f *match.Request, holds func(*match.Rule, *match.Request) bool) []dryrun.Unmet {
	all := match.Unmet(m, f, holds)
	if len(m.Descriptor) > 0 {
		all = append(all, dryrun.Unmet{Condition: "descriptor", Remark: "only Envoy sends descriptors"})
	}
	return all
}

// entryName names an entry of a list that may be written as its only entry.
func entryName(field string, i, entries int) string {
	if entries == 1 {
		return field
	}
	return fmt.Sprintf("%s[%d]", field, i)
}

func (h *Check) explainItem(it *item, f *match.Request) dryrun.KeyLimit {
	allowed, _ := it.AllowedFor(it.key, it.plan)
	source := it.Source(it.key, it.plan)
	applied := dryrun.KeyLimit{
		Name: it.Name, Applies: true, Key: new(string(h.text[it.text.from:it.text.to])), Per: it.DescribeKey(),
		Amount: allowed.Format(it.Unit), Source: string(source), Shadow: it.Shadow, Missed: it.missedExceptions(f),
	}
	if source == keylimit.FromPlan {
		applied.Plan = it.PlanNamed(it.plan)
	}
	if !it.free && !it.cost.Varies {
		applied.Cost = it.cost.Units
	}
	charges, blocked := it.AppendCharges(nil, it.key, it.plan, it.cost.Units)
	if blocked && it.refusal == cause.None {
		it.refusal = cause.Blocked
	}
	if at := slices.IndexFunc(charges, func(c keylimit.Charge) bool { return c.Rule.Kind == count.Bucket }); at >= 0 {
		applied.Burst = charges[at].Rule.Burst
	}
	if it.classes != nil {
		applied.Class = it.Classes[it.class].Name
		applied.Missed = append(applied.Missed, it.missedClasses(f)...)
	}
	applied.Notes = h.notesOn(it, f)
	return applied
}

// missedExceptions returns the exceptions of the matches that select the request.
func (it *item) missedExceptions(f *match.Request) (missed []dryrun.Missed) {
	matches := it.Matches()
	for i, m := range matches {
		if c := &it.conditions[i]; c.onlyEnvoy || !c.rule.Covers(f) || c.exceptsRequest(f) {
			continue
		}
		for k := range m.Except {
			field := entryName("match", i, len(matches)) + "." + entryName("except", k, len(m.Except))
			missed = append(missed, dryrun.Missed{Field: field, Unmet: unmet(&m.Except[k], f, (*match.Rule).Excepts)})
		}
	}
	return missed
}

// missedClasses returns the matches of the classes above the request's own.
func (it *item) missedClasses(f *match.Request) (missed []dryrun.Missed) {
	for k, class := range it.Classes[:it.class] {
		for i := range class.Matches {
			why := unmet(&class.Matches[i], f, (*match.Rule).AlwaysSelects)
			if why == nil {
				why = []dryrun.Unmet{{Condition: "match", Remark: "some servers would read the request as one of a lower class"}}
			}
			missed = append(missed, dryrun.Missed{Field: fmt.Sprintf("classes[%d].%s", k, entryName("match", i, len(class.Matches))), Unmet: why, Class: class.Name})
		}
	}
	return missed
}

func (h *Check) notesOn(it *item, f *match.Request) (notes []string) {
	note := func(when bool, format string, args ...any) {
		if when {
			notes = append(notes, fmt.Sprintf(format, args...))
		}
	}
	seesResponse := h.HoldFor > 0
	note(it.problem != "", "%s", it.problem)
	note(it.problem == "" && it.text.from == it.text.to, "the key is empty, and all requests without the %s share its count", it.DescribeKey())
	note(string(h.text[it.text.from:it.text.to]) == policy.Unlisted && it.listed, "all hosts that keys_file does not list share this count")
	note(it.plan != "" && it.PlanNamed(it.plan) == "", "there is no plan %q", it.plan)
	note(len(it.Plans) > 0 && !f.Vouched() && len(f.Header[it.planBy.header]) > 0, "the %v is ignored, because the peer is not in trusted_peers", it.PlanBy)
	note(it.free && it.CostOf == policy.Priced, "the request has no price, and so uses none of the amount")
	note(it.free && it.CostOf != policy.Priced, "the request does not pay budget %s, and so uses none of the amount", it.CostOf)
	note(it.Concurrent > 0 && seesResponse, "at most %d of the key's requests may be in progress", it.Concurrent)
	note(it.Concurrent > 0 && !seesResponse, "concurrent is not enforced, because this listener does not see the request end")
	note(len(it.CountStatus) > 0 && seesResponse, "the request counts only if its status is %s", it.DescribeStatuses())
	note(len(it.CountStatus) > 0 && !seesResponse, "the request counts despite count_status, because this listener sees no response")
	return notes
}
