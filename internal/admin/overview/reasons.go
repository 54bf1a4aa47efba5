package overview

import (
	"slices"

	"github.com/subak-io/subak/internal/model/api"
)

// Causes that the makers of reports need. The access log has the same names.
const (
	CauseClass    = "class"
	CauseKeyLimit = "key-limit"
	CauseBlocked  = "blocked"
)

// explain says why a row's requests are refused, and what to do.
func (t *table) explain(r *row) (why string, remedy api.Remedy) {
	switch r.Kind {
	case api.OfBudget:
		why, remedy = t.explainBudget(r)
	case api.OfKeyLimit:
		why, remedy = t.explainKey(r)
	default:
		why, remedy = explainListener(r)
	}
	switch {
	case r.Shadow:
		return "Shadow mode admits these requests. " + why, remedy
	case t.suspect.isFresh(t.in.Status.Time) && t.suspect.limit == r.Subject:
		return why, api.Remedy{Advice: "The recent change below may be the cause."}
	}
	return why, remedy
}

func (t *table) explainBudget(r *row) (string, api.Remedy) {
	explain := api.Remedy{Advice: "For details:", Command: command("subak explain", r.Name, r.Class, ranked(r.byNode)[0])}
	tenants := api.Remedy{Advice: "To see which:", Command: command("subak top", r.Name)}
	b := t.budget(r.Subject)
	switch r.Cause {
	case CauseBlocked:
		const unblock = "To end that, change its entry in the file."
		if b != nil && b.Blocked {
			return "The tenant is blocked.", api.Remedy{Advice: unblock}
		}
		tenants.Advice = unblock + " " + tenants.Advice
		return "A tenant is blocked.", tenants
	case "tenant-limit":
		return "The tenant has used up its own limit.", api.Remedy{Advice: "If it should get more, change its entry in the file."}
	case "each", "tenant-allowance", "too-large-for-tenant":
		return "Some tenants are over their own limit or allowance.", tenants
	case "fair-share":
		return "Some tenants ask for more than their fair share of the limit.", tenants
	case "allowance":
		return "The budget's allowance for the day or month is spent.", api.Remedy{Advice: "To see when it renews:", Command: tenants.Command}
	case "origin", "origin-paused":
		return "The origin takes less than the limit, so the limit is lowered.", api.Remedy{Advice: "Repair the origin; the limit then recovers by itself."}
	case "too-large", "over-limit":
		return "A single request costs more than the budget can admit at once.", api.Remedy{Advice: "Lower the cost, or raise the budget's limit or burst."}
	case "no-share", CauseClass, "budget", "repeat":
		if b != nil {
			return t.explainShortage(b, explain)
		}
	}
	return "The budget refuses them with the cause " + r.Cause + ".", explain
}

// explainShortage explains why a class of b lacks tokens.
func (t *table) explainShortage(b *api.Budget, explain api.Remedy) (string, api.Remedy) {
	offered := b.SumAdmitted + b.SumRefused
	switch {
	case offered > b.Limit || b.RefusesMore:
		return "More requests arrive than the limit allows." + t.sparedWords(b),
			api.Remedy{Advice: "Do nothing if the limit is right. If the backend can take more:", Command: command("subak limit", b.Name, "NEW_RATE") + " --pin"}
	case offered > b.Limit-b.IdleRate():
		return "The limit would suffice, but a part of it is missing." + t.sparedWords(b), api.Remedy{Advice: "Solve the problem above."}
	}
	return "The limit is not used up now. The requests came in a burst, or this class or node may not borrow more.", explain
}

// sparedWords names the classes of b that no node refuses.
func (t *table) sparedWords(b *api.Budget) string {
	var spared []string
	for _, c := range b.Classes {
		if !slices.ContainsFunc(t.rows, func(r *row) bool { return t.budget(r.Subject) == b && r.Class == c.Name }) {
			spared = append(spared, c.Name)
		}
	}
	if len(spared) == 0 {
		return ""
	}
	return " This budget refuses nothing of " + byCount(len(spared), "class ", "the classes ") + listWords(spared) + "."
}

func (t *table) explainKey(r *row) (string, api.Remedy) {
	which := api.Remedy{Advice: "To see which:", Command: command("subak top", r.Name)}
	key := r.Key.Fingerprint
	switch {
	case r.Cause == "no-majority":
		return "The limit is strict or conserved, and too few nodes respond.", api.Remedy{Advice: "Start the absent nodes, or repair the network."}
	case r.Cause == "table-full":
		return "The table of strict limits has no space for new keys.", api.Remedy{Advice: "Follow the advice of the alarm key-table."}
	case r.Cause == CauseBlocked && key == "":
		return "These keys are blocked.", which
	case r.Cause == CauseBlocked:
		return "The key is blocked.", api.Remedy{Advice: "To see by what:", Command: command("subak key show", r.Name, key)}
	case t.followsLoss(r):
		return "Contact with " + listWords(t.in.Status.Keys.RecentlyLost) + " was lost within the last seconds, which can refuse a key below its limit.",
			api.Remedy{Advice: "Restore that contact first. To see what this node reaches:", Command: "subak members"}
	case t.followsStop(r):
		stopped := stoppedNodes(t.in.Status)
		return listWords(stopped) + byCount(len(stopped), " has", " have") + " stopped, so a part of each key's rate is missing, which can refuse a key below its limit.",
			api.Remedy{Advice: "Start " + listWords(stopped) + " again first."}
	case t.lacksParts(r) && !r.Key.Empty:
		over := "This key is over its limit"
		if key == "" {
			over = "These keys are over their limits"
		}
		return over + ", of which " + percentWords(idlePartsOf(t.in.Status).Part) + " is out of reach.", api.Remedy{Advice: "See the absent nodes above."}
	case key == "" && refusesAddresses(t.in, r.Subject):
		which.Advice = balancerAdvice + which.Advice
		return "These keys are over their limits. Is one of these addresses " + balancerQuestion, which
	case key == "":
		return "These keys are over their limits.", which
	case r.Key.Empty:
		return "All requests without a key share one limit, and have used it up.", t.emptyKeyRemedy(r)
	}
	why, advice := "This key is over its own limit, which does not affect other keys.", "Do nothing"
	if hasAddress(r.Key.Text) {
		why, advice = "This key is over its own limit. Is this address "+balancerQuestion, balancerAdvice+"Otherwise do nothing"
	}
	if r.Class != "" && !slices.ContainsFunc(t.rows, func(other *row) bool { return other.Key.Fingerprint == key && other.Class != r.Class }) {
		why += " Its other classes are served."
	}
	if r.Key.Text == "" {
		why += " It may be a secret, so only its fingerprint is shown."
	}
	return why, api.Remedy{Advice: advice + " if the limit is right. To give the key more, until you run subak key unset:", Command: setCommand(r.Name, key)}
}

// followsLoss reports whether the loss of a node may have caused a key limit's refusals. It lowers a conserved
// limit at every node, and any other at a node that is cut off. A lasting loss has its own explanation.
func (t *table) followsLoss(r *row) bool {
	s := t.in.Status
	if s.Keys == nil || len(s.Keys.RecentlyLost) == 0 || s.Keys.Conserved != nil {
		return false
	}
	wasCutOff := func(node string) bool {
		return slices.Contains(s.Keys.RecentlyLost, node) || node == s.Node && 2*len(s.Keys.RecentlyLost) > s.Keys.Members
	}
	return isConserved(s.Keys, r.Name) || slices.ContainsFunc(ranked(r.byNode), wasCutOff)
}

// followsStop is like followsLoss for nodes that have shut down cleanly, which do not count as lost.
func (t *table) followsStop(r *row) bool {
	s := t.in.Status
	if s.Keys == nil || s.Keys.Conserved != nil {
		return false
	}
	return isConserved(s.Keys, r.Name) && stoppedNodes(s) != nil
}

// lacksParts reports whether a lasting loss of nodes has lowered a key limit.
func (t *table) lacksParts(r *row) bool {
	idle := idlePartsOf(t.in.Status)
	return idle != nil && slices.Contains(idle.Limits, r.Name)
}

func isConserved(keys *api.KeyCounter, limit string) bool {
	return slices.ContainsFunc(keys.Limits, func(l api.KeyLimitCount) bool { return l.Name == limit && l.Conserved })
}

func setCommand(limit, fingerprint string) string {
	return command("subak key set", limit, fingerprint, "NEW_AMOUNT") + " --keep"
}

func (t *table) emptyKeyRemedy(r *row) api.Remedy {
	switch {
	case slices.ContainsFunc(emptyKeysOf(t.in), func(k EmptyKey) bool { return k.Limit == r.Name }):
		return api.Remedy{Advice: "See the warning above."}
	case r.Key.Listed:
		return api.Remedy{Advice: "Do nothing if the amount of the empty key is right."}
	}
	unreported := EmptyKey{Limit: r.Name, Fingerprint: r.Key.Fingerprint, MaybePreflights: true} // in shadow mode
	return unreported.remedy()
}

func explainListener(r *row) (string, api.Remedy) {
	if r.Cause == "per_tenant" {
		return "Some tenants have as many requests in progress as concurrency.per_tenant allows.", api.Remedy{Advice: "Do nothing if that bound is right."}
	}
	return "Too many requests are in progress, so further ones get 503.", api.Remedy{Advice: "Check whether the backends are slow, or the node lacks CPU."}
}
