package pricing

import (
	"fmt"
	"slices"
	"strings"
)

// Published prices lie between about a cent and $600 for a million tokens. One that is far outside
// was probably written for another number of tokens.
const (
	MinPlausibleRate Rate = Cent / 10
	MaxPlausibleRate Rate = 2000 * Dollar
)

// Standard returns the price of a kind of token in a short call of the standard tier.
func (p *Price) Standard(k Kind) Rate { return p.rateOf(k, Standard, 0) }

// ImplausiblePriceWarning returns a warning about the table's implausible prices, or "". It leaves out the
// models that have a price of their own, and those of other providers: the public table has
// such mistakes, and they matter only to those who call these models.
func (l *List) ImplausiblePriceWarning() string {
	if l == nil || l.Table == nil {
		return ""
	}
	unusual := func(r Rate) bool { return r > 0 && r < MinPlausibleRate || r > MaxPlausibleRate }
	var names []string
	for name, p := range l.Table.prices {
		provider, model, prefixed := strings.Cut(name, "/")
		if prefixed && (!slices.Contains(l.Providers, provider) || l.Own[model] != nil) || l.Own[name] != nil {
			continue
		}
		if unusual(p.Standard(Input)) || unusual(p.Standard(Output)) || p.Standard(CachedInput) > MaxPlausibleRate || p.Standard(CacheWrite) > MaxPlausibleRate {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	which := fmt.Sprintf("%q", slices.Min(names))
	if len(names) > 1 {
		which += fmt.Sprintf(" and of %d more", len(names)-1)
	}
	return "the price of " + which + " is far from what models cost; the table has the dollars for one token, such as 2.5e-06 for $2.50 a million"
}
