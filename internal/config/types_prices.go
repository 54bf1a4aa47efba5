package config

import (
	"fmt"
	"strings"

	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/gateway/pricing"
)

// Prices say what the tokens of each model cost, for key limits in dollars and for subak usage.
type Prices struct {
	// File is a table in the format of LiteLLM's model_prices_and_context_window.json. A change to
	// it is in force within seconds. Default none.
	File string `yaml:"file,omitempty"`
	// Providers are the prefixes under which a model is looked up in the table first, such as azure
	// for azure/gpt-4o. Default those that the backends' domains name, such as groq for api.groq.com.
	Providers []string `yaml:"providers,omitempty"`
	// Models maps the names of models to their prices, which replace the table's. Each has the
	// fields of prices.default. Default none.
	Models map[string]Price `yaml:"models,omitempty"`
	// Default is the price of all other models. Default none: their calls are refused.
	Default *Price `yaml:"default,omitempty"`
}

// Price is what a million tokens of one model cost, in dollars.
type Price struct {
	// Input is the price of the prompt, such as 2.50. Required unless there is like.
	Input *Dollars `yaml:"input,omitempty"`
	// CachedInput is the price of what the provider reads from its cache. Default as input.
	CachedInput *Dollars `yaml:"cached_input,omitempty"`
	// CacheWrite is the price of what it writes to its cache. Default as input.
	CacheWrite *Dollars `yaml:"cache_write,omitempty"`
	// Output is the price of the answer, reasoning included. Required unless there is like; write 0
	// for embeddings.
	Output *Dollars `yaml:"output,omitempty"`
	// Like is the name of another model, whose prices apply instead. Default none.
	Like string `yaml:"like,omitempty"`
}

// Dollars is the price of a million tokens, such as 2.50.
type Dollars struct{ Rate pricing.Rate }

// MarshalText writes a number that has one reading only.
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
	n, exact, err := pricing.Decimal(strings.TrimPrefix(s, "$"), 6)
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

// Warning implements [yamlfile.Warner]. The cheapest models cost about a cent.
func (d Dollars) Warning(text string) string {
	switch {
	case d.Rate > 0 && d.Rate < pricing.LeastUsualRate:
		return fmt.Sprintf("%s looks like the price of one token, but is read as that of a million", text)
	case d.Rate > pricing.MostUsualRate:
		return fmt.Sprintf("%s is far more than any model costs; write the dollars for a million tokens, such as 2.50", text)
	case strings.HasPrefix(text, "$"): // the decoder sees only a number that comes first
		return yamlfile.NumberWarning(text[1:])
	}
	return ""
}
