package pricing

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
)

// List holds all model prices of a node. Own has the prices from the configuration (prices.models).
// The names in Own, Like and Providers are in lower case.
type List struct {
	Own map[string]*Price
	// Like maps aliases, such as deployment names, to the model whose price they use.
	Like  map[string]string
	Table *Table // may be nil
	// Providers are the prefixes, as in "provider/model", that are tried in Table before the bare
	// model name.
	Providers []string
	// Default is the price of all models without an entry. It may be nil.
	Default *Price

	merged map[string]*Price // see MergeOwn
}

// Prices holds the current price list, which a reload replaces atomically. The zero value holds no
// list.
type Prices struct{ atomic.Pointer[List] }

// Find returns the price of a model, falling back to Default. The error names the model and is
// meant to be sent to the client.
func (l *List) Find(model string) (*Price, error) {
	switch p := l.Lookup(model); {
	case p != nil:
		return p, nil
	case l != nil && l.Default != nil:
		return l.Default, nil
	case model == "":
		return nil, errors.New("this request names no model, so it has no price; the operator can set prices.default, or let it pass unpriced with allow: true in a rule for its path, and match: {except: {path: ...}} in each limit in dollars")
	}
	if providers := l.providersOf(model); len(providers) > 0 {
		return nil, fmt.Errorf("the model %.200q has no price at this provider; the operator can name one of %s in prices.providers", model, strings.Join(providers, ", "))
	}
	return nil, fmt.Errorf("the model %.200q has no price; the operator can add one to prices.models", model)
}

// Lookup returns the price entry of a model, or nil. It tries the exact name first, and then the
// name without its date or fine-tuning suffix. It does not use Default.
func (l *List) Lookup(model string) *Price {
	if l == nil || len(model) > MaxNameBytes {
		return nil
	}
	name := strings.TrimPrefix(strings.ToLower(model), "models/") // Gemini's API adds this prefix
	if p := l.LookupExact(name); p != nil {
		return p
	}
	return l.LookupExact(baseName(name))
}

// LookupExact returns the price entry for a lower-case name, or nil. It resolves an alias from
// Like, and then searches Own, Table under each of Providers, and Table under the bare name.
func (l *List) LookupExact(name string) *Price {
	if other, ok := l.Like[name]; ok {
		name = other
	}
	if p, ok := l.merged[name]; ok {
		return p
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

// Served returns the price of the model that a response names, for a call that was admitted at the price
// requested. A deployment or a router may serve another model than the request has named.
//
// A response omits what else the request's entry stands for, such as a region or the size of an image, and
// adds a date. So the request's price stays if it is the operator's for the same model, or if its name
// extends the response's and it is no lower.
func (l *List) Served(requested *Price, model string) *Price {
	served := l.Lookup(model)
	if served == nil || served == requested {
		return requested
	}
	name, base := strings.ToLower(requested.Name), baseName(strings.TrimPrefix(strings.ToLower(model), "models/"))
	if l.Own[name] != nil && baseName(name) == base && l.Own[strings.ToLower(served.Name)] == nil {
		return requested
	}
	if strings.Contains(name, base) && (!requested.ByTokens || !served.Exceeds(requested)) {
		return requested
	}
	return served
}

// Variant returns the entry for a model's name with a prefix and a suffix, or nil. The prefix
// follows the provider's, as in azure/hd/1024-x-1024/dall-e-3.
func (l *List) Variant(model, prefix, suffix string) *Price {
	if l == nil {
		return nil
	}
	name := strings.ToLower(model)
	name = baseName(cmp.Or(l.Like[name], name))
	at := strings.IndexByte(name, '/') + 1
	return l.LookupExact(name[:at] + prefix + name[at:] + suffix)
}

// providersOf returns some of the provider prefixes under which the table lists a model. Find only
// suggests them in its error and never picks one, because resellers of a model often charge
// different prices.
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

// HasProvider reports whether the table has a model whose name begins with prefix and a slash.
func (t *Table) HasProvider(prefix string) bool {
	for name := range t.prices {
		if strings.HasPrefix(name, prefix+"/") {
			return true
		}
	}
	return false
}

// baseName strips the date suffix from a model name, or the owner from the name of a fine-tuned
// model.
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

// matchesPattern compares text with a pattern of the same length, in which d matches any digit.
func matchesPattern(text, pattern string) bool {
	for i := range len(pattern) {
		c := text[i]
		matches := c == pattern[i]
		if pattern[i] == 'd' {
			matches = '0' <= c && c <= '9'
		}
		if !matches {
			return false
		}
	}
	return true
}
