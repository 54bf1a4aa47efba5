package snapshot

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/model/api"
)

// Settings describes the parts of a configuration that give stored state its meaning. It maps a
// subject, such as "key limit api", to phrases about it, such as "is strict". Counts are stored under
// hashes, so without this record nobody could tell that a cluster has no use for them.
type Settings map[string][]string

// NotIn returns a clause for each subject that present lacks, or describes differently. Additional
// subjects and phrases in present take nothing away from the stored state.
func (s Settings) NotIn(present Settings) (clauses []string) {
	for _, subject := range slices.Sorted(maps.Keys(s)) {
		phrases, configured := present[subject]
		missing := slices.DeleteFunc(slices.Clone(s[subject]), func(p string) bool { return slices.Contains(phrases, p) })
		if !configured {
			clauses = append(clauses, subject+" exists")
		} else if len(missing) > 0 {
			clauses = append(clauses, subject+" "+strings.Join(missing, " and "))
		}
	}
	return clauses
}

// checkSettings reports each setting that keeps a part of the snapshot from having its effect. The
// data is merged anyway, and counts once the setting is back.
//
// The cluster that saved the snapshot is not checked. If its settings differ, an operator has changed
// them, and its own copy of the data has lost its effect in the same way.
func (r *restorer) checkSettings(info *Info) {
	if !r.latest.since().After(info.Since) {
		return
	}
	for _, clause := range info.Settings.NotIn(r.service.cfg.Settings()) {
		r.result.Missed = append(r.result.Missed, api.SnapshotProblem{
			Kind:  durable.Configuration,
			Cause: fmt.Sprintf("a part of the snapshot has its effect only if %s; apply the configuration of the saved cluster", clause),
		})
	}
}
