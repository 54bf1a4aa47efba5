package pricing

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
)

// List is all prices of a node. The names in Own, Like and Providers are in lower case.
type List struct {
	Own map[string]*Price
	// Like maps names, such as those of deployments, to the models whose price they have.
	Like  map[string]string
	Table *Table // may be nil
	// Providers are the prefixes under which the table is searched first.
	Providers []string
	// Default, unless nil, is the price of all other models.
	Default *Price
}

// Prices holds the list in force. Its zero value has none.
type Prices struct{ atomic.Pointer[List] }

// Find returns the price of a model. The error is for a client, and names the model.
func (l *List) Find(model string) (*Price, error) {
	switch p := l.Lookup(model); {
	case p != nil:
		return p, nil
	case l != nil && l.Default != nil:
		return l.Default, nil
	case model == "":
		return nil, errors.New("this request names no model, so it has no price; the operator can set prices.default, or exempt its path by a rule")
	}
	if providers := l.providersOf(model); len(providers) > 0 {
		return nil, fmt.Errorf("the model %.200q has no price at this provider; the operator can name one of %s in prices.providers", model, strings.Join(providers, ", "))
	}
	return nil, fmt.Errorf("the model %.200q has no price; the operator can add one to prices.models", model)
}

// Lookup returns the entry of a model, or nil.
func (l *List) Lookup(model string) *Price {
	if l == nil || len(model) > MaxNameBytes {
		return nil
	}
	name := strings.TrimPrefix(strings.ToLower(model), "models/") // as Gemini's API spells them
	if p := l.LookupExact(name); p != nil {
		return p
	}
	return l.LookupExact(baseName(name))
}

// LookupExact returns the entry of just this name, which is in lower case, or nil.
func (l *List) LookupExact(name string) *Price {
	if other, ok := l.Like[name]; ok {
		name = other
	}
	if p := l.Own[name]; p != nil || l.Table == nil {
		return p
	}
	for _, provider := range l.Providers {
		if p := l.Table.prices[provider+"/"+name]; p != nil {
			return p
		}
	}
	return l.Table.prices[name]
}

// providersOf returns the providers under which the table has a model. Find takes none of them by
// itself, because those who resell a model often ask another price.
func (l *List) providersOf(model string) (providers []string) {
	const maxProviders = 8
	if l == nil || l.Table == nil || len(model) > MaxNameBytes {
		return nil
	}
	end := "/" + strings.ToLower(model)
	for name := range l.Table.prices {
		if provider, ok := strings.CutSuffix(name, end); ok {
			providers = append(providers, provider)
		}
	}
	slices.Sort(providers)
	return providers[:min(len(providers), maxProviders)]
}

// HasProvider reports whether the name of some model begins with a prefix and a slash.
func (t *Table) HasProvider(prefix string) bool {
	for name := range t.prices {
		if strings.HasPrefix(name, prefix+"/") {
			return true
		}
	}
	return false
}

// baseName returns a name without its date, or that of a fine-tuned model without its owner.
func baseName(name string) string {
	if base, tuned := strings.CutPrefix(name, "ft:"); tuned {
		base, _, _ = strings.Cut(base, ":")
		return "ft:" + base
	}
	for _, date := range []string{"-20dd-dd-dd", "-20dddddd", "@20dddddd"} {
		if at := len(name) - len(date); at > 0 && matchesPattern(name[at:], date) {
			return name[:at]
		}
	}
	return name
}

// matchesPattern compares a text with a pattern of its length, in which d stands for a digit.
func matchesPattern(text, pattern string) bool {
	for i := range len(pattern) {
		if c := text[i]; pattern[i] == 'd' && (c < '0' || c > '9') || pattern[i] != 'd' && c != pattern[i] {
			return false
		}
	}
	return true
}
