package config

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/base/textfile"
	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/gateway/pricing"
)

const tableFix = "name a table in the format of LiteLLM's model_prices_and_context_window.json"

// ReadTable reads prices.file. It returns nil if that is not set.
func (p *Prices) ReadTable() (*pricing.Table, error) {
	if p == nil || p.File == "" {
		return nil, nil
	}
	data, err := textfile.ReadFile(p.File, pricing.MaxTableBytes)
	if err != nil {
		return nil, err
	}
	table, err := pricing.ReadTable(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.File, &textfile.Error{What: err.Error(), Fix: tableFix})
	}
	return table, nil
}

// PriceList combines the prices section with table, which may be nil. It returns nil if there is no
// prices section.
func (c *Config) PriceList(table *pricing.Table) *pricing.List {
	p := c.Prices
	if p == nil {
		return nil
	}
	l := &pricing.List{Own: map[string]*pricing.Price{}, Like: map[string]string{}, Table: table}
	for name, price := range p.Models {
		if price.Like != "" {
			l.Like[strings.ToLower(name)] = strings.ToLower(price.Like)
		} else {
			l.Own[strings.ToLower(name)] = price.named(name)
		}
	}
	for _, provider := range p.Providers {
		l.Providers = append(l.Providers, strings.ToLower(strings.TrimSuffix(provider, "/")))
	}
	if len(p.Providers) == 0 && table != nil {
		l.Providers = c.providersIn(table)
	}
	l.MergeOwn()
	if d := p.Default; d != nil && d.Like == "" {
		l.Default = d.named("")
	} else if d != nil {
		if like := l.Lookup(d.Like); like != nil {
			unnamed := *like
			l.Default = &unnamed
			unnamed.Name = ""
		}
	}
	return l
}

// providersIn returns the table's provider prefixes that match the backends' domains, such as groq
// for api.groq.com, xai for api.x.ai, and together_ai for api.together.xyz.
func (c *Config) providersIn(table *pricing.Table) (providers []string) {
	for i := range c.Listeners {
		for _, b := range c.Listeners[i].eachBackend("") {
			u, err := url.Parse(b.URL)
			if err != nil { // validation reports invalid URLs
				continue
			}
			labels := strings.Split(strings.ToLower(u.Hostname()), ".")
			domain := labels[max(len(labels)-2, 0)]
			if labels[0] == "generativelanguage" {
				domain = "gemini"
			}
			for _, name := range []string{domain, domain + "_ai", domain + "ai"} {
				if !slices.Contains(providers, name) && table.HasProvider(name) {
					providers = append(providers, name)
				}
			}
		}
	}
	return providers
}

func (p *Price) rates() map[pricing.Kind]pricing.Rate {
	rates := map[pricing.Kind]pricing.Rate{}
	for kind, d := range map[pricing.Kind]*Dollars{pricing.Input: p.Input, pricing.CachedInput: p.CachedInput, pricing.CacheWrite: p.CacheWrite, pricing.Output: p.Output} {
		if d != nil {
			rates[kind] = d.Rate
		}
	}
	if p.Searches != nil {
		rates[pricing.Searches] = p.Searches.Rate * 1000 // a Rate is for a million
	}
	return rates
}

func (p *Price) named(name string) *pricing.Price { return pricing.NewPrice(name, p.rates()) }

// prices validates the prices section. It runs after the listeners are validated.
func (k *checker) prices() {
	p := k.c.Prices
	if p == nil {
		return
	}
	if p.File == "" && len(p.Models) == 0 && p.Default == nil && (keyChecker{k}).noErrorsBelow("prices") {
		k.Fault("prices", "has no price, so every call would be refused", "write file: model_prices.json, or models: {gpt-4o: {input: 2.50, output: 10}}")
	}
	table, err := p.ReadTable()
	switch {
	case errors.Is(err, fs.ErrNotExist): // only a warning, so that a configuration can be checked on any machine
		k.Warn("prices.file", p.File+" is not there yet; a node needs it to run")
	case err != nil:
		what, fix := unreadable(err, tableFix)
		k.Fault("prices.file", p.File+": "+what, fix)
	case table != nil && table.Skipped != "":
		k.Warn("prices.file", "some models have no price, since their entries cannot be read; the first is "+table.Skipped)
	}
	list := k.c.PriceList(table)
	for i, provider := range list.Providers[:len(p.Providers)] {
		if provider == "openai" || provider == "anthropic" { // their models have no prefix in the table
			continue
		}
		inTable := table != nil && table.HasProvider(provider)
		if err == nil && !inTable { // an unreadable table was reported above
			k.Fault(fmt.Sprintf("prices.providers[%d]", i), fmt.Sprintf("no model in prices.file begins with %s/", provider), "write a prefix of the table, such as azure, gemini or groq")
		}
	}
	if doubt := list.ImplausiblePriceWarning(); doubt != "" {
		k.Warn("prices.file", doubt)
	}
	if err != nil {
		list = nil
	}
	seen := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(p.Models)) {
		at, price := yamlfile.Join("prices.models", name), p.Models[name]
		switch {
		case name == "" || len(name) > pricing.MaxNameBytes || strings.Contains(name, "*"):
			k.Fault(at, "is not the name of a model", "write the whole name; prices.default is for all other models")
		case seen[strings.ToLower(name)]:
			k.Fault(at, "is there twice, in different letter case", "keep one of the two")
		}
		seen[strings.ToLower(name)] = true
		mayBeListed := p.File != "" && (list == nil || tablePrice(list, name) != nil)
		k.price(at, &price, list, mayBeListed)
		k.comparePrice(at, name, &price, list)
	}
	if p.Default != nil {
		k.price("prices.default", p.Default, list, false)
	} else if list != nil {
		k.deployments(list)
	}
}

// deployments checks that each model which a backend's URL selects has a price, if the listener needs one.
func (k *checker) deployments(list *pricing.List) {
	for i := range k.c.Listeners {
		l := &k.c.Listeners[i]
		for at, b := range l.eachBackend(fmt.Sprintf("listeners[%d]", i)) {
			if name := b.deployment(); name != "" && l.measuresTokensAt(b) && list.Lookup(name) == nil {
				k.Fault(at+".url", fmt.Sprintf("selects the model %q, which has no price, so its calls would be refused", name),
					fmt.Sprintf("add %s: {like: MODEL} to prices.models, with the model that it runs", name))
			}
		}
	}
}

// price validates one model's prices. list is nil if the price table cannot be read. mayBeListed is set
// if the table can supply the rates that p omits.
func (k *checker) price(path string, p *Price, list *pricing.List, mayBeListed bool) {
	switch {
	case !(keyChecker{k}).noErrorsBelow(path):
	case p.Like != "" && len(p.rates()) > 0:
		k.Fault(path+".like", "stands beside prices", "keep one of the two")
	case p.Like != "" && list != nil:
		direct := *list
		direct.Like = nil
		if direct.LookupExact(strings.ToLower(p.Like)) == nil {
			k.Fault(path+".like", fmt.Sprintf("%q has no price of its own", p.Like), "write its name as prices.file or prices.models does")
		}
	case p.Like != "":
	case mayBeListed && (p.Input == nil || p.Output == nil):
	case p.Input == nil:
		k.Fault(path+".input", "is missing", "write the dollars for a million tokens, such as 2.50")
	case p.Output == nil:
		k.Fault(path+".output", "is missing", "write the dollars for a million tokens, such as 10, or 0 for embeddings")
	default:
		if doubt := p.plausibilityWarning(); doubt != "" {
			k.Warn(path, doubt)
		}
	}
}

// plausibilityWarning returns a warning if a model's prices are inconsistent, or "". Input and
// Output must be set.
func (p *Price) plausibilityWarning() string {
	switch in, out := p.Input.Rate, p.Output.Rate; {
	case in >= pricing.MinPlausibleRate && in < money.Cent && out > 0: // only embeddings are that cheap
		return "looks like the prices of a thousand tokens, but is read as those of a million"
	case out > 0 && in > 2*out:
		return "has a far higher price for input than for output; check that the two are not swapped"
	case p.CachedInput != nil && p.CachedInput.Rate > in:
		return "has cached_input that costs more than input; all prices are dollars for a million tokens"
	}
	return ""
}

// comparePrice warns if a price differs too much from the price table to be a discount. list may be
// nil.
func (k *checker) comparePrice(path, model string, p *Price, list *pricing.List) {
	const factor = 100
	if list == nil || p.Input == nil || p.Input.Rate == 0 {
		return
	}
	listed := tablePrice(list, model)
	if listed == nil {
		return
	}
	if own, other := p.Input.Rate, listed.Standard(pricing.Input); other > 0 && (own >= factor*other || other >= factor*own) {
		k.Warn(path+".input", fmt.Sprintf("differs %d times or more from the %s in prices.file; write the dollars for a million tokens", factor, decimal(int64(other), 6)))
	}
}

// tablePrice returns a model's entry in prices.file, or nil.
func tablePrice(list *pricing.List, model string) *pricing.Price {
	return (&pricing.List{Table: list.Table, Providers: list.Providers}).Lookup(model)
}

// priceWords describes where prices come from, or returns "" if there are none.
func (c *Config) priceWords() string {
	const unpricedOptions = "; a call is refused if its tier or tool has no price, as a web search without searches"
	p := c.Prices
	if p == nil {
		return ""
	}
	words := fmt.Sprintf("%d in prices.models", len(p.Models))
	if table, _ := p.ReadTable(); table != nil { // validation reports read errors
		words += fmt.Sprintf(", %d in %s", table.Len(), p.File)
		if providers := c.PriceList(table).Providers; len(providers) > 0 {
			words += ", first those of " + strings.Join(providers, ", ")
		}
	}
	if p.Default != nil {
		return words + "; other models have the default" + unpricedOptions
	}
	return words + "; calls to other models are refused" + unpricedOptions
}

// measuresTokens reports whether any of the listener's charges reads token usage from responses.
func (l *Listener) measuresTokens() bool {
	all := slices.Concat(l.Charges, l.BackendCharges())
	for _, r := range l.Rules {
		all = append(all, r.Charges...)
	}
	return countTokens(all)
}

// measuresTokensAt reports whether the listener measures some calls to a backend. A team's calls are billed under any rule.
func (l *Listener) measuresTokensAt(b *Backend) bool {
	measuresThere := func(c resolvedRule) bool {
		isThere := slices.ContainsFunc(c.backends, func(other Backend) bool { return other.URL == b.URL })
		return isThere && countTokens(withBackendCharges(c.charges, c.backends))
	}
	billsTeams := l.Auth != nil && l.measuresTokens()
	return billsTeams || slices.ContainsFunc(l.resolvedRules(""), measuresThere)
}

func countTokens(charges []Charge) bool {
	return slices.ContainsFunc(charges, func(c Charge) bool { return c.Rule().Measure.CountsTokens() })
}

// unmeasured reports model calls that would be free despite configured prices, because no charge
// measures their tokens.
func (k *checker) unmeasured(path string, l *Listener) {
	for _, c := range l.resolvedRules(path) {
		measures := func(b Backend) bool { return countTokens(b.ownCharges()) }
		switch some := slices.ContainsFunc(c.backends, measures); {
		case countTokens(c.charges):
		case some && slices.ContainsFunc(c.backends, func(b Backend) bool { return !measures(b) }):
			k.Fault(c.path+".backends", "measure tokens only at some, so a call would be free at the others", "give each a charge with measure: llm-tokens")
		case some || !l.measuresTokens():
		case l.Auth != nil: // a team's calls are billed under any rule
		case c.model != "" || c.path == path && l.measuresByModelAt(c.backends):
			k.Fault(c.path, "measures no tokens, so its calls cost no money and are on no bill", k.c.tokenChargeFix())
		default: // its requests may call no model
			k.Warn(c.path, "measures no tokens, so its calls cost no money and are on no bill")
		}
	}
}

// measuresByModelAt reports whether a rule measures only some of the models that one of backends serves.
func (l *Listener) measuresByModelAt(backends []Backend) bool {
	isAmong := func(b Backend) bool {
		return slices.ContainsFunc(backends, func(other Backend) bool { return other.URL == b.URL })
	}
	return slices.ContainsFunc(l.resolvedRules(""), func(c resolvedRule) bool {
		return c.model != "" && countTokens(c.charges) && slices.ContainsFunc(c.backends, isAmong)
	})
}

// dollars checks that the file has prices, and a charge that measures tokens, for every key limit
// in dollars. A change to a running cluster contains neither, so it is not checked. At run time, a
// node without prices refuses the calls that such a limit covers.
func (k *checker) dollars() {
	measuring := k.c.MeasuresTokens()
	chargeFix := k.c.tokenChargeFix()
	if k.c.Prices != nil && !measuring && len(k.c.Listeners)+len(k.c.Envoy) > 0 {
		const unused = "has no effect: no listener measures tokens"
		if k.c.Cluster.Single {
			k.Fault("prices", unused, chargeFix)
		} else { // the nodes that share this section may have other listeners
			k.Warn("prices", unused+"; "+chargeFix)
		}
	}
	for i := 0; k.c.Prices != nil && i < len(k.c.Listeners); i++ {
		k.unmeasured(fmt.Sprintf("listeners[%d]", i), &k.c.Listeners[i])
	}
	for i := range k.c.KeyLimits {
		if k.c.KeyLimits[i].unit() != money.Unit || len(k.c.KeyLimits[i].Per) == 0 { // without per, each call states its cost
			continue
		}
		path, p := fmt.Sprintf("key_limits[%d]", i), k.c.KeyLimits[i].policy()
		switch {
		case k.c.Prices == nil:
			k.Fault(path+".limit", "is in dollars, but there are no prices", "add prices: {file: model_prices.json}, or prices: {models: {gpt-4o: {input: 2.50, output: 10}}}")
		case p.OnlyEnvoy():
			k.Fault(path+".limit", "is in dollars and reads a descriptor, but Envoy shows neither the model nor the answer", "remove the descriptor, and "+chargeFix)
		case !measuring && (k.c.standalone || len(k.c.Listeners)+len(k.c.Envoy) > 0):
			k.Fault(path+".limit", "is in dollars, but no listener measures tokens", chargeFix)
		case len(k.c.KeyLimits[i].Match) == 0 && slices.ContainsFunc(k.c.Listeners, checksModelCalls):
			k.Fault(path, "counts nothing for the model calls that a listener admits in checks and quotas: they see no responses",
				"send those calls through a listener with backends, and remove check and quota from it")
		case len(k.c.Envoy) > 0 || slices.ContainsFunc(k.c.Listeners, decidesForProxy): // their requests may call no model
			k.Warn(path, "counts nothing at checks, quotas and Envoy services: they see no responses")
		}
	}
}

func decidesForProxy(l Listener) bool { return l.Check.Enabled || l.Quota.Enabled }

func checksModelCalls(l Listener) bool { return decidesForProxy(l) && l.measuresTokens() }

// MeasuresTokens reports whether any listener counts model tokens, in which case the node keeps a
// bill.
func (c *Config) MeasuresTokens() bool {
	return slices.ContainsFunc(c.Listeners, func(l Listener) bool { return l.measuresTokens() })
}
