package pricing

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Size limits of a price table. LiteLLM's public table has 1.3 MB and 2,600 models.
const (
	MaxTableBytes = 16 << 20
	MaxNameBytes  = 200 // length of a model name
	maxRates      = 200 // rates per model
)

// Table holds the model prices from a file in the format of LiteLLM's
// model_prices_and_context_window.json.
type Table struct {
	prices map[string]*Price // by lower-case model name
	// Skipped describes the error in the first entry that could not be parsed.
	Skipped string
}

// Len returns how many models have a price.
func (t *Table) Len() int { return len(t.prices) }

// ReadTable parses a price table. It skips entries that are malformed, have no token prices, or
// have only zero prices. Calls to such a model are therefore refused as unpriced, and are never
// free.
func ReadTable(data []byte) (*Table, error) {
	t := &Table{prices: map[string]*Price{}}
	in := json.NewDecoder(bytes.NewReader(data))
	fail := func(err error) (*Table, error) {
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil, errors.New("its JSON is cut off")
		}
		return nil, fmt.Errorf("near line %d: %w", 1+bytes.Count(data[:in.InputOffset()], []byte("\n")), err)
	}
	if first, err := in.Token(); err != nil || first != json.Delim('{') {
		return nil, errors.New("it is not a JSON object with an entry for each model")
	}
	var entry json.RawMessage
	for in.More() {
		name, err := in.Token()
		if err == nil {
			err = in.Decode(&entry)
		}
		if err != nil {
			return fail(err)
		}
		t.add(fmt.Sprint(name), entry)
	}
	if _, err := in.Token(); err != nil {
		return fail(err)
	}
	if _, err := in.Token(); !errors.Is(err, io.EOF) {
		return fail(errors.New("there is more after the table's end"))
	}
	if t.Len() == 0 {
		return nil, errors.New(strings.TrimSuffix("no model in it has a price, such as input_cost_per_token and output_cost_per_token; "+t.Skipped, "; "))
	}
	return t, nil
}

func (t *Table) add(name string, entry json.RawMessage) {
	p, err := readEntry(name, entry)
	if err != nil && t.Skipped == "" {
		t.Skipped = fmt.Sprintf("%.80q: %v", name, err)
	}
	if p != nil && len(name) <= MaxNameBytes {
		t.prices[strings.ToLower(name)] = p
	}
}

type fields = map[string]json.RawMessage

// readEntry parses the table entry of one model. It returns nil if the model is not priced per
// token.
func readEntry(name string, entry json.RawMessage) (*Price, error) {
	var f fields
	if json.Unmarshal(entry, &f) != nil {
		return nil, errors.New("it is not an object")
	}
	p := &Price{Name: name}
	if err := errors.Join(p.read(f, 0), p.readRanges(f["tiered_pricing"])); err != nil {
		return nil, err
	}
	_, hasInput := p.find(Input, Standard, 0)
	_, hasOutput := p.find(Output, Standard, 0)
	if image, ok := p.find(ImageOutput, Standard, 0); ok && !hasOutput { // image models report their tokens as plain output
		p.rates, hasOutput = append(p.rates, rate{Rate: image.Rate, kind: Output}), true
	}
	inputOnly := slices.Contains([]string{`"embedding"`, `"rerank"`, `"moderation"`}, string(f["mode"]))
	if !hasInput || !hasOutput && !inputOnly || p.rateOf(Input, Standard, 0)+p.rateOf(Output, Standard, 0) == 0 {
		return nil, nil
	}
	var search fields
	if json.Unmarshal(f["search_context_cost_per_query"], &search) == nil {
		if err := p.readRate(search["search_context_size_medium"], rate{kind: Searches}); err != nil {
			return nil, fmt.Errorf("the price of a search %w", err)
		}
	}
	p.rates = slices.Clone(p.rates) // drop the excess capacity
	return p, nil
}

// readRanges parses tiered_pricing, which lists rates by ranges of prompt length.
func (p *Price) readRanges(list json.RawMessage) error {
	var ranges []fields
	if list != nil && json.Unmarshal(list, &ranges) != nil {
		return errors.New("tiered_pricing is not a list of objects")
	}
	for _, f := range ranges {
		var span []json.Number
		if json.Unmarshal(f["range"], &span) != nil || len(span) == 0 {
			continue // tiered by something other than prompt length, such as the number of search results
		}
		from, _, err := Decimal(span[0].String(), 0)
		if err == nil {
			err = p.read(f, int32(min(from, 1<<30)))
		}
		if err != nil {
			return fmt.Errorf("tiered_pricing: %w", err)
		}
	}
	return nil
}

func (p *Price) read(f fields, above int32) error {
	for _, field := range slices.Sorted(maps.Keys(f)) {
		if r, ok := parseFieldName(field); ok {
			r.above = max(r.above, above)
			if err := p.readRate(f[field], r); err != nil {
				return fmt.Errorf("%s %w", field, err)
			}
		}
	}
	return nil
}

// readRate parses one rate and adds it to p. It rounds to a picodollar, because generated tables
// contain floating-point artifacts such as 2.9999999999999997e-7.
func (p *Price) readRate(value json.RawMessage, r rate) error {
	if value == nil || string(value) == "null" {
		return nil
	}
	n, _, err := Decimal(strings.Trim(string(value), `"`), 12)
	switch r.Rate = Rate(n); {
	case err != nil:
		return err
	case r.Rate > MaxRate:
		return errors.New("is more than a dollar; the table's prices are for one token")
	case len(p.rates) == maxRates:
		return errors.New("is one of too many prices")
	}
	p.rates = append(p.rates, r)
	return nil
}

// parseFieldName extracts the token kind, prompt-length threshold and service tier from a field
// name such as input_cost_per_token_above_200k_tokens_priority.
func parseFieldName(field string) (r rate, ok bool) {
	if at := strings.LastIndexByte(field, '_'); at >= 0 && TierOf(field[at+1:]) != Standard {
		field, r.tier = field[:at], TierOf(field[at+1:])
	}
	if at := strings.LastIndex(field, "_above_"); at >= 0 && strings.HasSuffix(field, "k_tokens") {
		thousands, err := strconv.ParseUint(strings.TrimSuffix(field[at+len("_above_"):], "k_tokens"), 10, 16)
		if err != nil {
			return r, false
		}
		field, r.above = field[:at], int32(thousands)*1000
	}
	switch field {
	case "input_cost_per_token":
		r.kind = Input
	case "cache_read_input_token_cost", "input_cost_per_token_cache_hit":
		r.kind = CachedInput
	case "cache_creation_input_token_cost":
		r.kind = CacheWrite
	case "cache_creation_input_token_cost_above_1hr":
		r.kind = CacheWriteHour
	case "input_cost_per_audio_token":
		r.kind = AudioInput
	case "output_cost_per_token":
		r.kind = Output
	case "output_cost_per_reasoning_token":
		r.kind = Reasoning
	case "output_cost_per_audio_token":
		r.kind = AudioOutput
	case "output_cost_per_image_token":
		r.kind = ImageOutput
	default:
		return r, false
	}
	return r, true
}
