package config

import (
	"fmt"
	"strings"

	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/gateway/pricing"
)

// Prices holds the token prices of models, for key limits in dollars and for subak usage.
type Prices struct {
	// File is a price table in the format of LiteLLM's model_prices_and_context_window.json. Edits
	// apply within seconds. Default none.
	File string `yaml:"file,omitempty"`
	// Providers are prefixes to try first when looking up a model, such as azure for azure/gpt-4o.
	// Default derived from the backends' domains, such as groq for api.groq.com.
	Providers []string `yaml:"providers,omitempty"`
	// Models maps model names to prices, with the same fields as prices.default. Each field that
	// is written overrides the table's, and the table supplies the rest. Default none.
	Models map[string]Price `yaml:"models,omitempty"`
	// Default prices all other models. Default none: calls to them are refused.
	Default *Price `yaml:"default,omitempty"`
}

// Price is what a million tokens of one model cost, in dollars.
type Price struct {
	// Input is the dollar price of a million prompt tokens, such as 2.50. Required unless like is
	// set, or the table has the model.
	Input *Dollars `yaml:"input,omitempty"`
	// CachedInput prices tokens read from the provider's cache. Default the input price.
	CachedInput *Dollars `yaml:"cached_input,omitempty"`
	// CacheWrite prices tokens written to the provider's cache. Default a quarter more than input.
	CacheWrite *Dollars `yaml:"cache_write,omitempty"`
	// Output prices generated tokens, including reasoning; 0 for embeddings. Required like input.
	Output *Dollars `yaml:"output,omitempty"`
	// Searches is the dollar price of a thousand web searches, such as 10. Default none: calls that
	// allow the provider to search are refused.
	Searches *Dollars `yaml:"searches,omitempty"`
	// Like names another model whose prices apply. Default none.
	Like string `yaml:"like,omitempty"`
}

// Dollars is the price of a million tokens, such as 2.50.
type Dollars struct{ Rate pricing.Rate }

// MarshalText writes the price so that its decimal point cannot be mistaken for a thousands
// separator.
func (d Dollars) MarshalText() ([]byte, error) {
	text := decimal(int64(d.Rate), 6)
	if confirmed, _, two := yamlfile.TwoReadings(text); two {
		text = confirmed
	}
	return []byte(text), nil
}

// UnmarshalText reads a decimal number exactly. It may have a dollar sign.
func (d *Dollars) UnmarshalText(text []byte) error {
	s := strings.TrimSpace(string(text))
	if strings.Contains(s, ",") {
		return errComma(s)
	}
	n, exact, err := money.Decimal(strings.TrimPrefix(s, "$"), 6)
	const fix = "write the dollars for a million tokens, such as 2.50"
	switch d.Rate = pricing.Rate(n); {
	case err != nil:
		return yamlfile.Wrong(fmt.Sprintf("%q %v", s, err), fix)
	case !exact:
		return yamlfile.Wrong(fmt.Sprintf("%q has more than six decimals", s), fix)
	case d.Rate > pricing.MaxRate:
		return yamlfile.Wrong(fmt.Sprintf("%q is more than a dollar for each token", s), fix)
	}
	return nil
}

// Warning implements [yamlfile.Warner]. It flags implausible prices: the cheapest models cost about
// a cent per million tokens.
func (d Dollars) Warning(text string) string {
	switch {
	case d.Rate > 0 && d.Rate < pricing.MinPlausibleRate:
		return fmt.Sprintf("%s looks like the price of one token, but is read as that of a million", text)
	case d.Rate > pricing.MaxPlausibleRate:
		return fmt.Sprintf("%s is far more than any model costs; write the dollars for a million tokens, such as 2.50", text)
	case strings.HasPrefix(text, "$"): // the decoder checks only numbers at the start of a value
		return yamlfile.NumberWarning(text[1:])
	}
	return ""
}
