package pricing

import "slices"

// MergeOwn completes each of the operator's prices with the table's entry for its model, so that an
// override of some rates hides no fee, tier or multiplier. Call it once, before the list is shared.
//
// Own itself stays as it is, because nodes compare its digest.
func (l *List) MergeOwn() {
	table := List{Table: l.Table, Providers: l.Providers}
	l.merged = map[string]*Price{}
	for name, own := range l.Own {
		complete := own.Lists(Input, Standard) && own.Lists(Output, Standard)
		switch listed := table.Lookup(name); {
		case complete && own.Free():
		case listed != nil:
			l.merged[name] = own.over(listed, complete)
		case !complete:
			l.merged[name] = nil // a missing rate would be 0, so the model has no price
		}
	}
}

// over returns listed with the rates of p. The other rates of an overridden kind, such as those of
// tiers and long prompts, keep their ratio to its standard rate. So do the kinds that derive from it, such
// as cache writes and reasoning. Otherwise a caller could avoid a higher price by asking for a tier or a cache.
func (p *Price) over(listed *Price, byTokens bool) *Price {
	merged := *listed
	merged.Name, merged.ByTokens, merged.rates = p.Name, listed.ByTokens || byTokens, slices.Clone(p.rates)
	for _, r := range listed.rates {
		own, overridden := p.find(r.kind, Standard, 0)
		standard, _ := listed.find(r.kind, Standard, 0)
		switch {
		case !overridden:
			r.Rate = p.inherited(r, listed)
			merged.rates = append(merged.rates, r)
		case r.tier == Standard && r.above == 0:
		case standard.Rate > 0:
			r.Rate = r.scaled(own.Rate, standard.Rate)
			merged.rates = append(merged.rates, r)
		}
	}
	return &merged
}

// inherited returns a rate of listed, for a kind that p lacks. A kind of token follows p's override of its
// general kind, or else that of the input.
func (p *Price) inherited(r rate, listed *Price) Rate {
	bases := []Kind{r.kind.General()}
	if PromptKinds.Has(r.kind) {
		bases = append(bases, Input)
	}
	for _, base := range bases {
		own, overridden := p.find(base, Standard, 0)
		standard, _ := listed.find(base, Standard, 0)
		if overridden && standard.Rate > 0 {
			return r.scaled(own.Rate, standard.Rate)
		}
	}
	return r.Rate
}
