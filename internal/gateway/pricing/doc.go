// Package pricing looks up the price of a language model, and converts token counts into money.
//
// # Where a price is looked up
//
// [List.Find] (list.go) maps a model name to a [Price]. It converts the name to lower case,
// resolves an alias (the field like in prices.models), and uses the first match among:
//
//   - the operator's own prices (prices.models in the configuration), completed from the table (merge.go);
//   - the price table, a file in LiteLLM's format (table.go), under each prefix in
//     prices.providers;
//   - the price table, under the bare name.
//
// Without a match it repeats the search without the name's date or fine-tuning suffix, and then
// falls back to prices.default. If there is no default either, the request is refused. [List.Served]
// then prefers the model that the response names.
//
// Package config builds the [List] (internal/config/prices.go). entry.go maps the table's fields to
// kinds of usage (kind.go), and records the price fields that have no effect. [Price.Quote]
// (quote.go) selects the rate of each kind by the call's mode and prompt length, and reports
// whatever it cannot price. Package spending adds the result to the monthly bill. plausible.go
// warns of prices that were probably written in the wrong unit.
//
// # Missing rates
//
// A special kind of token without a rate costs the same as its general kind: cached audio and images count
// as cached input, other input as plain input, and reasoning and generated media as output. A write to the cache
// for an hour or more costs twice the input. A plain write without a rate costs a quarter more than input, and is
// reported as unpriced. [Price.CheckOptions] refuses the modes and tools that a request asks for and that have no
// price. What only the response shows is reported as unpriced, for these reasons:
//
//	tier:NAME             charged at the most expensive tier, or at the standard price for flex and prepaid tiers
//	speed:NAME, geo:NAME  charged without the multiplier
//	model:NAME            a second model in the call, charged at the price of the call's own model,
//	                      or the model of work that could no longer be refused
//	usage:KIND            a kind without a rate, or an unknown counter, which is free
//	tool:NAME             an unknown tool, or one whose amount no response states, which is free
//
// The rates above a threshold of prompt length apply to the entire call. An entry for one quality and size, such as
// hd/1024-x-1792/dall-e-3, takes precedence over the model's general entry.
//
// # Units
//
// All arithmetic uses integers (price.go). A [Rate] is in picodollars (10^-12) per token, and a
// [money.Sum] is exact to the picodollar up to nine trillion dollars, so nothing is rounded between a
// price and the monthly bill. Key limits count whole microdollars.
//
// A List is immutable, and safe for concurrent use.
package pricing
