package node

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/internal/cluster/snapshot"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/model/epoch"
)

// settingsOf returns the settings that give stored state its meaning. Snapshots store the text and
// a restore compares it, so it must never be reworded. The secrets of the key hash are not
// listed, because they travel with the state.
func settingsOf(doc *epoch.Document) snapshot.Settings {
	s := keySettingsOf(doc)
	for _, b := range doc.Budgets {
		if len(b.Allowances) > 0 {
			s["budget "+b.Name] = []string{"counts " + cmp.Or(b.Noun(), "requests")}
		}
	}
	return s
}

func keySettingsOf(doc *epoch.Document) snapshot.Settings {
	zone, firstDay := doc.Calendar.WithDefaults()
	s := snapshot.Settings{"cluster": {"has the time zone " + zone, fmt.Sprint("has the first_day ", firstDay)}}
	for _, l := range doc.KeyLimits {
		s["key limit "+l.Name] = keylimit.Meaning(l)
	}
	return s
}

// mergeWatch follows the configuration of the cluster (lineage) that the node belongs to.
type mergeWatch struct {
	doc, left *epoch.Document // of the present cluster, and of the one before it
	lineage   uint64
	merges    int
	limits    mergedLimits
}

// checkMergedSettings reports a loss if the node has left its cluster for another one, whose
// configuration has no use for some of the counts that the node brings. Call it on the main loop.
func (n *Node) checkMergedSettings(t loop.Turn) {
	w := &n.owned.mergeWatch
	if t.Provisional {
		return
	}
	if root := t.Core.Epoch().Root; root != w.lineage {
		w.left, w.lineage = w.doc, root
	}
	w.doc = t.Core.Document()
	if w.merges == n.joining.Merges() || w.left == nil {
		return
	}
	w.merges = n.joining.Merges()
	w.limits = mergedLimits{former: w.left, at: t.Now}
	clauses, until := keySettingsOf(w.left).NotIn(keySettingsOf(w.doc)), n.durable.Until()[durable.KeyCounts]
	if len(clauses) == 0 || !until.After(time.Now()) {
		return
	}
	cause := "the counts of keys may be incomplete: two clusters have merged, and the counts of one need a configuration in which " + strings.Join(clauses, ", and ")
	id := fmt.Sprintf("%s-%08x", durable.KeyCounts, uint32(w.lineage^xxhash.Sum64String(cause))) // the same at all nodes that have left
	n.durable.Report(durable.Gap{ID: id, Kind: durable.KeyCounts, Cause: cause, Expires: until})
}
