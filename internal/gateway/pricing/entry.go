package pricing

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/subak-io/subak/internal/base/money"
)

// kindOfField has the price fields of a table's entry, without threshold and tier.
var kindOfField = map[string]Kind{
	"input_cost_per_token":                       Input,
	"input_cost_per_audio_token":                 AudioInput,
	"input_cost_per_image_token":                 ImageInput,
	"input_cost_per_video_token":                 VideoInput,
	"input_cost_per_token_cache_hit":             CachedInput,
	"cache_read_input_token_cost":                CachedInput,
	"cache_read_input_audio_token_cost":          CachedAudio,
	"cache_read_input_image_token_cost":          CachedImage,
	"cache_creation_input_token_cost":            CacheWrite,
	"cache_creation_input_token_cost_above_1hr":  CacheWriteHour,
	"cache_creation_input_token_cost_above_12hr": CacheWrite12Hours,
	"output_cost_per_token":                      Output,
	"output_cost_per_reasoning_token":            Reasoning,
	"output_cost_per_audio_token":                AudioOutput,
	"output_cost_per_image_token":                ImageOutput,
	"output_cost_per_video_token":                VideoOutput,
	"citation_cost_per_token":                    Citations,
	"input_cost_per_request":                     Requests,
	"google_maps_grounding_cost_per_query":       MapSearches,
	"file_search_cost_per_1k_calls":              FileSearches,
	"code_interpreter_cost_per_session":          CodeSessions,
}

type unitField struct {
	name string
	kind Kind
}

// unitFields has the fields that can price an entire call, by the entry's mode. They are
// alternatives, and the first that is above 0 applies. The table does not use "input" and "output"
// consistently in their names, and some entries state one price under both.
var unitFields = map[string][]unitField{
	"audio_transcription": {{"input_cost_per_second", InputSeconds}, {"output_cost_per_second", InputSeconds}},
	"audio_speech":        {{"input_cost_per_character", Characters}, {"output_cost_per_second", OutputSeconds}},
	"image_generation":    imageFields,
	"image_edit":          imageFields,
	"video_generation":    {{"output_cost_per_video_per_second", OutputSeconds}, {"output_cost_per_second", OutputSeconds}},
	"rerank":              {{"input_cost_per_query", Queries}},
	"search":              {{"input_cost_per_query", Queries}},
	"ocr":                 {{"ocr_cost_per_page", Pages}},
}

var imageFields = []unitField{{"output_cost_per_image", Images}, {"input_cost_per_image", Images}, {"output_cost_per_pixel", Pixels}, {"input_cost_per_pixel", Pixels}}

// The fields with the multipliers of regional endpoints. regionUplift is followed by the region.
const (
	regionUplift   = "regional_processing_uplift_multiplier_"
	endpointUplift = "regional_endpoint_uplift_multiplier"
)

// fields holds the members of a JSON object. Each reader deletes those that it has used, so that
// the remaining price fields can be reported.
type fields map[string]json.RawMessage

func (f fields) text(name string) string { return strings.Trim(string(f[name]), `"`) }

// object removes a member that is an object, and returns it.
func (f fields) object(name string) (inner fields) {
	if f[name] != nil && json.Unmarshal(f[name], &inner) == nil {
		delete(f, name)
	}
	return inner
}

// readEntry parses the table entry of one model.
func readEntry(name string, entry json.RawMessage) (*Price, error) {
	var f fields
	if json.Unmarshal(entry, &f) != nil {
		return nil, errors.New("it is not an object")
	}
	p, mode := &Price{Name: name, provider: f.text("litellm_provider"), SearchUnit: f.text("web_search_billing_unit")}, f.text("mode")
	maps.DeleteFunc(f, func(field string, _ json.RawMessage) bool { return !isPriceField(field) })
	if err := errors.Join(p.readRates(f, 0), p.readRanges(f)); err != nil {
		return nil, err
	}
	_, hasInput := p.find(Input, Standard, 0)
	_, hasOutput := p.find(Output, Standard, 0)
	if image, ok := p.find(ImageOutput, Standard, 0); ok && !hasOutput { // image models report their tokens as plain output
		p.rates = append(p.rates, rate{Rate: image.Rate, kind: Output})
		hasOutput = true
	}
	switch mode {
	case "embedding", "rerank", "moderation":
		hasOutput = true
	case "image_generation", "image_edit":
		p.OutputKind = ImageOutput
	case "audio_speech":
		p.OutputKind = AudioOutput
	}
	p.ByTokens = hasInput && hasOutput && p.Standard(Input)+p.Standard(Output) > 0
	if err := errors.Join(p.readSearches(f), p.readUnit(f, mode)); err != nil {
		return nil, err
	}
	p.readMultipliers(f)
	p.ignore(f)
	p.rates = slices.Clone(p.rates) // drop the excess capacity
	return p, nil
}

// isPriceField reports whether a field may affect the price. Databricks' dbu fields only repeat the
// dollar prices in another currency.
func isPriceField(name string) bool {
	has := func(word string) bool { return strings.Contains(name, word) }
	isDollarCost := has("cost") && !has("_dbu_")
	return isDollarCost || has("pric") || has("multiplier") || has("_fee") || name == "provider_specific_entry"
}

// ignore records the price fields in f as ignored, unless they are 0.
func (p *Price) ignore(f fields) {
	for name := range f {
		n, exact, err := money.Decimal(f.text(name), 12)
		zero := err == nil && n == 0 && exact
		if !zero && f.text(name) != "null" && isPriceField(name) {
			p.Ignored = append(p.Ignored, name)
		}
	}
	slices.Sort(p.Ignored)
	p.Ignored = slices.Compact(p.Ignored)
}

// readRanges parses tiered_pricing, which lists rates by ranges of prompt length.
func (p *Price) readRanges(entry fields) error {
	var ranges []fields
	if list := entry["tiered_pricing"]; list != nil && json.Unmarshal(list, &ranges) != nil {
		return errors.New("tiered_pricing is not a list of objects")
	}
	for _, f := range ranges {
		var span []json.Number
		if json.Unmarshal(f["range"], &span) != nil || len(span) == 0 {
			continue // tiered by something other than prompt length, such as the number of search results
		}
		from, _, err := money.Decimal(span[0].String(), 0)
		if err == nil {
			err = p.readRates(f, int32(min(from, 1<<30)))
		}
		if err != nil {
			return fmt.Errorf("tiered_pricing: %w", err)
		}
		p.ignore(f)
		delete(entry, "tiered_pricing")
	}
	return nil
}

func (p *Price) readRates(f fields, above int32) error {
	for _, field := range slices.Sorted(maps.Keys(f)) {
		if r, ok := parseFieldName(field); ok {
			r.above = max(r.above, above)
			if err := p.readRate(f, field, r); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *Price) readSearches(f fields) error {
	sizes := f.object("search_context_cost_per_query")
	return errors.Join(
		p.readRate(sizes, "search_context_size_medium", rate{kind: Searches}),
		p.readRate(sizes, "search_context_size_low", rate{kind: Searches, tier: "low"}),
		p.readRate(sizes, "search_context_size_high", rate{kind: Searches, tier: "high"}),
	)
}

// readUnit sets Unit, and reads its rates for batches and for each resolution of a video.
func (p *Price) readUnit(f fields, mode string) (err error) {
	var chosen int64
	for _, unit := range unitFields[mode] {
		if n, _, _ := money.Decimal(f.text(unit.name), 12); n > 0 && (chosen == 0 || n == chosen) {
			p.Unit = unit.kind
			chosen = n
			err = errors.Join(err, p.readRate(f, unit.name, rate{kind: unit.kind}))
		}
		for _, field := range slices.Sorted(maps.Keys(f)) { // the order enters the digest
			suffix, ok := strings.CutPrefix(field, unit.name+"_")
			if !ok || unit.kind != p.Unit {
				continue
			}
			isVideoResolution := p.Unit == OutputSeconds && isResolution(suffix)
			if TierOf(suffix) == Batch || isVideoResolution {
				err = errors.Join(err, p.readRate(f, field, rate{kind: unit.kind, tier: TierOf(suffix)}))
			}
		}
	}
	return err
}

func isResolution(text string) bool {
	unit := strings.TrimLeft(text, "0123456789")
	return unit == "p" || unit == "k"
}

func (p *Price) readMultipliers(f fields) {
	read := func(from fields, name string) bool {
		n, _, _ := money.Decimal(from.text(name), 6)
		if n > 0 {
			if p.multipliers == nil {
				p.multipliers = map[string]Rate{}
			}
			p.multipliers[strings.ToLower(name)] = Rate(n)
			delete(from, name)
		}
		return n > 0
	}
	specific := f.object("provider_specific_entry")
	for name, value := range specific {
		if !read(specific, name) && value[0] != '"' { // strings are hints for routing
			p.Ignored = append(p.Ignored, "provider_specific_entry."+name)
		}
	}
	for name := range f {
		if name == endpointUplift || strings.HasPrefix(name, regionUplift) {
			read(f, name)
		}
	}
}

// readRate moves one rate from f to p. It rounds to a picodollar, because generated tables contain
// floating-point artifacts such as 2.9999999999999997e-7.
func (p *Price) readRate(f fields, field string, r rate) error {
	if f[field] == nil || string(f[field]) == "null" {
		return nil
	}
	n, _, err := money.Decimal(f.text(field), 12)
	if strings.Contains(field, "_per_1k_") {
		n /= 1000
	}
	switch r.Rate = Rate(n); {
	case err != nil:
		return fmt.Errorf("%s %w", field, err)
	case r.Rate > MaxRate && r.kind.IsToken():
		return fmt.Errorf("%s is more than a dollar; the table's prices are for one token", field)
	case r.Rate > maxUnitRate:
		return fmt.Errorf("%s %w", field, money.ErrLarge)
	case len(p.rates) == maxRates:
		return fmt.Errorf("%s is one of too many prices", field)
	}
	p.rates = append(p.rates, r)
	delete(f, field)
	return nil
}

// parseFieldName extracts the kind, prompt-length threshold and service tier from a field name such
// as input_cost_per_token_above_200k_tokens_priority. Whatever remains after the threshold and the
// longest known prefix is the tier.
func parseFieldName(field string) (r rate, ok bool) {
	if len(field) > MaxNameBytes {
		return r, false
	}
	if at := strings.LastIndex(field, "_above_"); at >= 0 {
		number, rest, cut := strings.Cut(field[at+len("_above_"):], "_tokens")
		if n, err := strconv.ParseUint(strings.Replace(number, "k", "000", 1), 10, 30); cut && err == nil {
			field = field[:at] + rest
			r.above = int32(n)
		}
	}
	for end := len(field); end > 0; end = strings.LastIndexByte(field[:end], '_') {
		if r.kind, ok = kindOfField[field[:end]]; ok {
			if end < len(field) {
				r.tier = TierOf(field[end+1:])
			}
			return r, !strings.Contains(field[end:], "_above_") && (r.above == 0 || r.kind.IsToken())
		}
	}
	return r, false
}
