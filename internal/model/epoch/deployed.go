package epoch

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// A program that embeds a node deploys limits by restarting. Notes.Deployed records the limits that its code had
// at the last rollout, and is the base of a three-way merge: what differs between the record and the code is a
// new release's change, and what differs between the record and the cluster is an operator's.

// Digests has a hash of each budget and key limit, by the subject of a [Difference], and a zero for each class.
// A budget includes its tenants' limits. Epochs store the hashes, so their input must not change between
// releases. It is never modified in place.
//
// During a rollout, the entry of a new class has the hash of the budget that resulted from adding it, unless an
// operator had changed that budget.
type Digests map[string]uint64

// Sum returns a hash of all entries.
func (s Digests) Sum() uint64 { return digestOf(s) }

func (s Digests) has(subject string) bool {
	_, ok := s[subject]
	return ok
}

// produced reports whether rollouts alone have given a budget or key limit the digest that it has in the cluster.
func (s Digests) produced(limit string, inCluster Digests) bool {
	for subject, digest := range s {
		if digest == inCluster[limit] && (subject == limit || strings.HasPrefix(subject, limit+"/")) {
			return true
		}
	}
	return false
}

func digestOf(values ...any) uint64 {
	plain, _ := json.Marshal(values) // cannot fail: epochs encode the same types
	return hashOf(plain)
}

func (b *Budget) subject() string {
	if b.Tenant != nil {
		return "budget " + b.Tenant.Budget
	}
	return "budget " + b.Name
}

func (b *Budget) classSubject(class string) string { return b.subject() + "/" + class }

func keyLimitSubject(l *policy.Limit) string { return "key limit " + l.Name }

// Digests returns the hashes of d's limits, which do not depend on its nodes. d must be in canonical order.
func (d *Document) Digests() Digests {
	out, bare := Digests{}, d.WithNodes(nil)
	for _, b := range bare.Budgets {
		size := d.Sizes[b.Name]
		out[b.subject()] += digestOf(b, size.Period, size.Typical, size.Written, size.Adapt, size.Mode == PoolFirst)
		if b.Tenant != nil {
			continue
		}
		for _, c := range b.Spec.Classes {
			out[b.classSubject(c.Name)] = 0
			out[b.subject()] += uint64(d.Sizes[EachOf(b.Name, c.Name)].Period)
		}
	}
	for _, c := range d.cellsOutside(bare) {
		out[d.budget(c.Budget).subject()] += digestOf(c)
	}
	for _, l := range d.KeyLimits {
		out[keyLimitSubject(&l)] = digestOf(l)
	}
	return out
}

// AssumeDeployed returns a substitute for Notes.Deployed in an epoch that lacks it. Unless the history shows
// that no operator has changed anything, every limit that differs from code counts as an operator's change.
func (r *Record) AssumeDeployed(code *Document) Digests {
	inCode, content := code.Digests(), FileOf(code.Clone()).Content
	if content == r.WantedContent || r.HadContent(content) || slices.Contains(r.Doc.Notes.Files, content) {
		return inCode
	}
	inCluster := r.Wanted.Digests()
	if !slices.ContainsFunc(r.History, func(earlier uint64) bool { return earlier != r.Content }) {
		return inCluster
	}
	maps.DeleteFunc(inCode, func(subject string, _ uint64) bool { return !inCluster.has(subject) })
	return inCode
}

// DeployedToKeep returns Notes.Deployed without what an operator has removed and the code has changed since, so
// that it counts as an addition again. A class changes with its budget.
func (d *Document) DeployedToKeep(inCode Digests) Digests {
	inCluster, out := d.Digests(), maps.Clone(d.Notes.Deployed)
	for subject := range inCode {
		limit, _, _ := strings.Cut(subject, "/")
		if !inCluster.has(subject) && d.Notes.Deployed[limit] != inCode[limit] {
			delete(out, subject)
		}
	}
	return out
}

// WithAdditions returns a copy of d with the budgets, classes and key limits that are new in code, and reports
// whether d lacked any. It removes nothing that replicas with other code may use.
func (d *Document) WithAdditions(code *Document) (out *Document, added bool) {
	inCluster, deployed := d.Digests(), Digests{}
	maps.Copy(deployed, d.Notes.Deployed)
	isNew := func(subject string) bool { return !d.Notes.Deployed.has(subject) && !inCluster.has(subject) }
	out = d.taking(code, isNew)
	for _, b := range code.Budgets {
		for _, c := range b.Spec.Classes {
			if b.Tenant == nil && inCluster.has(b.subject()) && isNew(b.classSubject(c.Name)) {
				out.budget(b.Name).addClass(c, &b)
			}
		}
	}
	extended := out.Digests()
	for subject, digest := range code.Digests() {
		if !isNew(subject) || !extended.has(subject) { // what an operator added first must outlast a rollback
			continue
		}
		budget, _, _ := strings.Cut(subject, "/")
		if inCluster.has(budget) && d.Notes.Deployed.produced(budget, inCluster) {
			digest = extended[budget]
		}
		deployed[subject], added = digest, true
	}
	out.Notes.Deployed = deployed
	return out, added
}

// addClass appends the class c of the budget from. All reserves shrink in proportion to make room for c's part of
// the limit. If b has floors, which smaller reserves might not cover, c only borrows.
func (b *Budget) addClass(c allocator.ClassSpec, from *Budget) {
	var weights []int64
	for _, reserve := range b.Reserves() {
		weights = append(weights, b.partOf(reserve))
	}
	reserves, err := allocator.LargestRemainder(b.Spec.Budget, append(weights, from.partOf(c.Reservation)))
	if err != nil || b.Spec.Floors != nil {
		reserves, c.Borrow = append(b.Reserves(), 0), allocator.Unlimited
	}
	b.Spec.Classes = append(b.Spec.Classes, c)
	for k, reserve := range reserves {
		b.Spec.Classes[k].Reservation = reserve
	}
	if tenants := from.TenantsOf(c.Name); tenants != nil {
		b.Tenants = append(b.Tenants, *tenants)
	}
	for _, isCap := range []bool{false, true} {
		if table, _ := b.cellTable(isCap); *table != nil {
			*table = append(*table, nil)
		}
	}
}

// removeClass undoes addClass, apart from rounding. It keeps a class that has the entire reserve.
func (b *Budget) removeClass(k int) {
	var weights []int64
	for _, reserve := range slices.Delete(b.Reserves(), k, k+1) {
		weights = append(weights, int64(reserve))
	}
	reserves, err := allocator.LargestRemainder(b.Spec.Budget, weights)
	if err != nil {
		return
	}
	b.Tenants = slices.DeleteFunc(b.Tenants, func(t Tenants) bool { return t.Class == b.Spec.Classes[k].Name })
	b.Spec.Classes = slices.Delete(b.Spec.Classes, k, k+1)
	for i, reserve := range reserves {
		b.Spec.Classes[i].Reservation = reserve
	}
	for _, isCap := range []bool{false, true} {
		if table, _ := b.cellTable(isCap); *table != nil {
			*table = slices.Delete(*table, k, k+1)
		}
	}
}

// partOf returns a reserve in parts per million of b's limit.
func (b *Budget) partOf(reserve allocator.Rate) int64 {
	return wide.MulDiv(int64(reserve), allocator.Whole, int64(b.Spec.Budget), allocator.Whole)
}

// AfterRollout returns a copy of d in which the limits that the code has changed or removed are as in asked.
// asked is the code's document with the overrides that stay, and inCode has the digests without them.
// It removes no limit that an operator has changed, since that may belong to another program that is restarting.
func (d *Document) AfterRollout(asked *Document, inCode Digests) *Document {
	deployed, inCluster := d.Notes.Deployed, d.Digests()
	out := d.taking(asked, func(limit string) bool {
		changed := inCode.has(limit) && inCode[limit] != deployed[limit]
		differs := inCluster.has(limit) && inCluster[limit] != inCode[limit]
		return changed || differs && deployed.produced(limit, inCluster)
	})
	// An operator's version of a budget still has the classes of an aborted rollout.
	for i := range out.Budgets {
		b := &out.Budgets[i]
		if b.Tenant != nil || inCode[b.subject()] != deployed[b.subject()] {
			continue
		}
		for k, c := range slices.Backward(b.Spec.Classes) {
			if class := b.classSubject(c.Name); deployed.has(class) && !inCode.has(class) {
				b.removeClass(k)
			}
		}
	}
	out.Canonical()
	out.Notes.Deployed = inCode
	return out
}

// taking returns a copy of d in which the selected budgets and key limits are as in from, or absent.
func (d *Document) taking(from *Document, selected func(subject string) bool) *Document {
	out := d.Clone()
	from = from.WithNodes(d.Nodes).Clone()
	out.Budgets = replaceSelected(out.Budgets, from.Budgets, func(b Budget) bool { return selected(b.subject()) })
	out.KeyLimits = replaceSelected(d.KeyLimits, from.KeyLimits, func(l policy.Limit) bool { return selected(keyLimitSubject(&l)) })
	out.Notes.Overridden = replaceSelected(d.Notes.Overridden, from.Notes.Overridden, func(v LimitValue) bool { return selected(v.Subject()) })
	for _, b := range from.Budgets {
		if selected(b.subject()) {
			out.copySizes(from, &b)
		}
	}
	slices.SortFunc(out.KeyLimits, func(a, b policy.Limit) int { return cmp.Compare(a.Name, b.Name) })
	out.Canonical()
	return out
}

// replaceSelected returns a new list with the elements of ours that are not selected, and those of theirs that are.
func replaceSelected[T any](ours, theirs []T, selected func(T) bool) (out []T) {
	for _, x := range ours {
		if !selected(x) {
			out = append(out, x)
		}
	}
	for _, x := range theirs {
		if selected(x) {
			out = append(out, x)
		}
	}
	return out
}
