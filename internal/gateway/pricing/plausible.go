package pricing

import (
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/money"
)

// Published prices range from about a cent to $600 per million tokens. A price far outside that
// range was probably written in the wrong unit, such as per token instead of per million.
const (
	MinPlausibleRate Rate = money.Cent / 10
	MaxPlausibleRate Rate = 2000 * money.Dollar
)

// ImplausiblePriceWarning returns a warning about implausible prices in the table, or "". It skips
// models whose price the configuration overrides, and models of providers that are not in
// Providers. The public table does contain wrong prices, and they matter only to those who use the
// affected models.
func (l *List) ImplausiblePriceWarning() string {
	if l == nil || l.Table == nil {
		return ""
	}
	unusual := func(r Rate) bool { return r > 0 && r < MinPlausibleRate || r > MaxPlausibleRate }
	var names []string
	for name, p := range l.Table.prices {
		provider, model, prefixed := strings.Cut(name, "/")
		ofOtherProvider := prefixed && !slices.Contains(l.Providers, provider)
		overridden := l.Own[name] != nil || prefixed && l.Own[model] != nil
		if ofOtherProvider || overridden {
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
