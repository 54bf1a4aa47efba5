package overview

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
)

func TestAChangeIsBlamedForAnHourAndShownForADay(t *testing.T) {
	lowered := api.SettingEffect{Setting: "limit", Tightens: true}
	added := api.SettingEffect{Setting: api.SettingAdded, Tightens: true}
	flooded := func(edit func(*Input)) func(*Input) {
		return func(in *Input) {
			in.flood(4, "free", 60)
			edit(in)
		}
	}
	loweredAgo := func(d time.Duration) func(*Input) { return flooded(func(in *Input) { in.typedChange(d, lowered) }) }
	judgeEach(t, []scenario{
		{"59 minutes", loweredAgo(59 * time.Minute), []string{"bad", "", "may be the cause", "59 min ago"}},
		{"23 hours", loweredAgo(23 * time.Hour), []string{"warn", "", "subak limit api", "23 h ago"}},
		{"25 hours", loweredAgo(25 * time.Hour), []string{"warn", "", ""}},
		{"by a clock that is ahead", loweredAgo(-time.Minute), []string{"bad", "", "", "change|0 s ago"}},
		{"not for another limit's refusals", flooded(func(in *Input) {
			in.typedChange(time.Minute, lowered)
			in.refuse(2, keyCell("fp:1", "", 20))
		}), []string{"bad", "", "may be the cause", "subak key set", "change|"}},
		{"not in shadow mode", func(in *Input) {
			in.refuse(4, shadowed(budgetCell("free", CauseClass, 60)))
			in.typedChange(time.Minute, lowered)
		}, []string{"ok", "", ""}},
		{"a new limit", flooded(func(in *Input) { in.typedChange(time.Minute, added) }), []string{"bad", "", "", "change|"}},
		{"a new limit that was raised since", flooded(func(in *Input) {
			in.typedChange(time.Minute, api.SettingEffect{Setting: "limit"})
			in.typedChange(2*time.Minute, added)
		}), []string{"warn", "", ""}},
		{"not before a change of more limits than are recorded", flooded(func(in *Input) {
			in.History = []api.PastChange{{Time: noon(), Effects: &api.Effects{Partial: true}}}
			in.typedChange(time.Minute, lowered)
		}), []string{"warn", "", ""}},
		{"among more limits than are recorded", flooded(func(in *Input) {
			in.typedChange(time.Minute, lowered)
			in.History[0].Effects.Partial = true
		}), []string{"bad", "", "", "change|"}},
		{"a merged change cannot be undone alone", flooded(func(in *Input) {
			in.typedChange(time.Minute, lowered)
			in.History[0].Concurrent = true
		}), []string{"bad", "", "", "|subak change$"}},
		{"nor one without a command", flooded(func(in *Input) {
			in.typedChange(time.Minute, lowered)
			in.History[0].Undo = nil
		}), []string{"bad", "", "", "|subak change$"}},
	})
}
