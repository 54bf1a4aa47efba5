package overview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/model/api"
)

const (
	rowsMax     = 10
	rowNodesMax = 8
	keyRowsMax  = 5 // of one limit
)

// table is the refusals of the whole cluster.
type table struct {
	in Input
	// rows has the limits that refuse most first, and each limit's rows together.
	rows []*row
	// unit is that of all rates of requests. It has the period of the first limit, so that the two can be compared.
	unit    string
	suspect *suspect
}

// row is the sum of the cells of one class or key. Its Cell has the sum's rates and main cause.
type row struct {
	Cell
	weight  float64
	byNode  map[string]float64
	byCause map[string]float64
	others  bool // it is the sum of a limit's keys that have no row, and some have one
}

type rowID struct {
	Subject
	class, key, unit string
	shadow           bool
	blockedTenants   bool // they have their own row, which must not hide a shortage of their class
}

func newTable(in Input) *table {
	t := &table{in: in, rows: rowsOf(in.Reports), unit: "/s"}
	if b := t.budget(cmp.Or(worstOf(in, Subject{}), firstOf(in.Status))); b != nil {
		t.unit = api.InPeriod("/s", b.PeriodSeconds)
	}
	t.suspect = findSuspect(t)
	return t
}

func rowsOf(reports []Report) []*row {
	ofLimit := map[Subject]float64{}
	eachCell(reports, func(_ string, c Cell) { ofLimit[c.Subject] += c.Weight() })
	named := prominentKeys(reports, ofLimit)
	byID, hasKeyRows := map[rowID]*row{}, map[Subject]bool{}
	eachCell(reports, func(node string, c Cell) {
		if c.Key.Fingerprint != "" && !named[c.Key.Fingerprint] {
			c.Key, c.Class, c.Allowed = Key{}, "", ""
		}
		hasKeyRows[c.Subject] = hasKeyRows[c.Subject] || c.Key.Fingerprint != ""
		id := rowID{c.Subject, c.Class, c.Key.Fingerprint, c.Unit, c.Shadow, c.Kind == api.OfBudget && c.Cause == CauseBlocked}
		if byID[id] == nil {
			byID[id] = &row{Cell: Cell{Subject: c.Subject, Class: c.Class, Key: c.Key, Unit: c.Unit, Shadow: c.Shadow}}
		}
		byID[id].addCell(node, c)
	})
	rows := slices.Collect(maps.Values(byID))
	rank := map[Subject]float64{}
	for _, r := range rows {
		r.Cause = ranked(r.byCause)[0]
		r.others = r.Key.Fingerprint == "" && hasKeyRows[r.Subject]
		if r.isTrouble() {
			rank[r.Subject] += r.weight
		}
	}
	slices.SortFunc(rows, func(a, b *row) int {
		return cmp.Or(cmp.Compare(rank[b.Subject], rank[a.Subject]), cmp.Compare(ofLimit[b.Subject], ofLimit[a.Subject]),
			cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name),
			cmp.Compare(b.weight, a.weight), cmp.Compare(a.Key.Fingerprint, b.Key.Fingerprint), cmp.Compare(a.Class, b.Class), cmp.Compare(a.Cause, b.Cause))
	})
	return rows
}

// prominentKeys returns the fingerprints of the keys that get rows of their own: those with a tenth of
// what the larger keys leave of their limit's refusals. In a flood of many similar keys, that is none.
func prominentKeys(reports []Report, ofLimit map[Subject]float64) map[string]bool {
	byLimit := map[Subject]map[string]float64{}
	eachCell(reports, func(_ string, c Cell) {
		if c.Key.Fingerprint == "" {
			return
		}
		if byLimit[c.Subject] == nil {
			byLimit[c.Subject] = map[string]float64{}
		}
		byLimit[c.Subject][c.Key.Fingerprint] += c.Weight()
	})
	prominent := map[string]bool{}
	for limit, weights := range byLimit {
		left := ofLimit[limit]
		for _, key := range ranked(weights)[:min(len(weights), keyRowsMax)] {
			if weights[key] >= left/10 {
				prominent[key], left = true, left-weights[key]
			}
		}
	}
	return prominent
}

func eachCell(reports []Report, visit func(node string, c Cell)) {
	for i := range reports {
		for _, c := range reports[i].Cells {
			if c.Refused > 0 {
				visit(reports[i].Node, c)
			}
		}
	}
}

func (r *row) addCell(node string, c Cell) {
	if _, known := r.byNode[node]; !known { // a node's cells of one class all have the class's traffic
		r.Offered += c.Offered
	}
	r.Key.Text = cmp.Or(r.Key.Text, c.Key.Text)
	r.Allowed = cmp.Or(r.Allowed, c.Allowed)
	r.add(&row{Cell: c, weight: c.Weight(), byNode: map[string]float64{node: c.Refused}})
	r.byCause[c.Cause] += c.Refused
}

func (r *row) add(other *row) {
	if r.byNode == nil {
		r.byNode, r.byCause = map[string]float64{}, map[string]float64{}
	}
	r.Refused += other.Refused
	r.weight += other.weight
	for node, refused := range other.byNode {
		r.byNode[node] += refused
	}
}

// ranked returns the names by descending figure.
func ranked(figures map[string]float64) []string {
	return slices.SortedFunc(maps.Keys(figures), func(a, b string) int { return cmp.Or(cmp.Compare(figures[b], figures[a]), cmp.Compare(a, b)) })
}

// isTrouble is false for refusals that an operator has asked for, or that do not happen.
func (r *row) isTrouble() bool {
	return !r.Shadow && r.Cause != CauseBlocked && Notable(r.Refused, r.Offered)
}

func (t *table) level() api.Level {
	switch {
	case t.suspect.isFresh(t.in.Status.Time):
		return api.LevelBad
	case slices.ContainsFunc(t.rows, (*row).isTrouble):
		return api.LevelWarn
	}
	return api.LevelOK
}

// budget returns nil unless the limit is a budget that the judging node knows.
func (t *table) budget(limit Subject) *api.Budget {
	if limit.Kind != api.OfBudget {
		return nil
	}
	return t.in.Status.Budget(limit.Name)
}

func (t *table) listed() (list []api.Refusal, omitted string) {
	list = []api.Refusal{}
	for _, r := range t.rows[:min(len(t.rows), rowsMax)] {
		list = append(list, t.describe(r))
	}
	if len(t.rows) > rowsMax {
		omitted = "More classes or keys are refused than this table shows."
	}
	return list, omitted
}

func (t *table) describe(r *row) api.Refusal {
	out := api.Refusal{
		Kind: r.Kind, Name: r.Name, Class: r.Class, Fingerprint: r.Key.Fingerprint, Cause: r.Cause, Shadow: r.Shadow, Level: api.LevelOK,
		Refused: Round(r.Refused), Unit: r.Unit, Rate: t.rate(r), Who: r.who(nameLength, t.budget(r.Subject)), Limit: t.limitWords(r), Where: t.where(r),
	}
	if r.isTrouble() {
		out.Level = api.LevelWarn
	}
	if r.Shadow {
		out.Rate = "(" + out.Rate + ")"
	}
	nodes := ranked(r.byNode)
	for _, node := range nodes[:min(len(nodes), rowNodesMax)] {
		out.Nodes = append(out.Nodes, api.NodeRefusals{Name: node, Refused: Round(r.byNode[node])})
	}
	out.Why, out.Remedy = t.explain(r)
	return out
}

func (t *table) unitOf(r *row) string {
	if b := t.budget(r.Subject); b != nil && r.Unit != "" {
		return b.ShownUnit()
	}
	return cmp.Or(r.Unit, t.unit)
}

func (t *table) rate(r *row) string { return rateWords(r.Refused, t.unitOf(r)) }

// who describes the refused class or key. b is the row's budget, or nil.
func (r *row) who(length int, b *api.Budget) string {
	var key string
	switch {
	case r.Cause == CauseBlocked && b != nil && !b.Blocked:
		return "blocked tenants"
	case r.Kind == api.OfListener, b != nil && len(b.Classes) == 1:
		return "requests"
	case r.Kind == api.OfBudget:
		return "class " + r.Class
	case r.others:
		return "other keys"
	case r.Key.Fingerprint == "":
		return "various keys"
	case r.Key.Empty:
		key = "requests without a key"
	default:
		key = "key " + shortenName(printable(cmp.Or(r.Key.Text, r.Key.Fingerprint)), length)
	}
	if r.Class != "" {
		key += " (class " + r.Class + ")"
	}
	return key
}

func (t *table) limitName(limit Subject) string {
	if b := t.budget(limit); b != nil {
		return "budget " + printable(b.ShownName())
	}
	return strings.ReplaceAll(string(limit.Kind), "-", " ") + " " + printable(limit.Name)
}

func (t *table) limitWords(r *row) string {
	name, b := t.limitName(r.Subject), t.budget(r.Subject)
	switch {
	case b != nil:
		return name + " (" + budgetValue(b) + ")"
	case r.Allowed != "":
		return name + " (" + printable(r.Allowed) + ")"
	}
	return name
}

// mainNodes returns the fewest nodes that account for most of a row, and how many others there are.
func (r *row) mainNodes() (nodes []string, others int) {
	const most = 0.9
	all, sum := ranked(r.byNode), 0.0
	for _, node := range all {
		if sum < most*r.Refused {
			nodes, sum = append(nodes, node), sum+r.byNode[node]
		}
	}
	return nodes, len(all) - len(nodes)
}

func (t *table) whereBriefly(r *row) string {
	nodes, others := r.mainNodes()
	switch all := len(nodes) + others; {
	case len(nodes) > 2 && all == len(t.in.Reports)+len(t.in.Missing):
		return fmt.Sprintf("all %d nodes", all)
	case len(nodes) > 2:
		return countWords(all, "node")
	case others > 0:
		return strings.Join(nodes, " and ") + " above all"
	}
	return strings.Join(nodes, " and ")
}

// where names the nodes that refuse most. If many refuse alike, it only counts them.
func (t *table) where(r *row) string {
	const shown = 3
	nodes := ranked(r.byNode)
	if len(nodes) == 1 {
		return nodes[0]
	}
	if mean := r.Refused / float64(len(nodes)); len(nodes) > shown && r.byNode[nodes[0]] < 2*mean {
		return t.whereBriefly(r)
	}
	var words []string
	for _, node := range nodes {
		words = append(words, node+" "+rateWords(r.byNode[node], t.unitOf(r)))
	}
	return someOf(words, shown).String()
}

// Elsewhere returns a sentence if nodes other than the given one refuse a class of a budget, and
// otherwise "".
func Elsewhere(in Input, budget, class, node string) string {
	in.Reports = slices.Clone(in.Reports)
	for i := range in.Reports {
		if in.Reports[i].Node == node {
			in.Reports[i].Cells = nil
		}
	}
	t := newTable(in)
	for _, r := range t.rows {
		if r.Subject == (Subject{api.OfBudget, budget}) && r.Class == class {
			verb := "refuses"
			if r.Shadow {
				verb = "would refuse"
			}
			return fmt.Sprintf("That is only %s. Elsewhere, the cluster %s %s of this class, at %s. To see why: %s",
				node, verb, t.rate(r), t.where(r), command("subak explain", budget, class, ranked(r.byNode)[0]))
		}
	}
	return ""
}

// OfKey describes the refusals of one key, with one entry for each class that is refused.
func OfKey(in Input, fingerprint string) (words []string) {
	in.Reports = slices.Clone(in.Reports)
	for i := range in.Reports {
		r := &in.Reports[i]
		r.Cells = slices.DeleteFunc(slices.Clone(r.Cells), func(c Cell) bool { return c.Key.Fingerprint != fingerprint })
	}
	t := newTable(in)
	for _, r := range t.rows {
		what := t.rate(r)
		if r.Class != "" {
			what += " of class " + r.Class
		}
		words = append(words, what+", at "+t.whereBriefly(r))
	}
	return words
}
