package pricing

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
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
	prices     map[string]*Price // by lower-case model name
	containers []*Price
	// Skipped describes the error in the first entry that could not be parsed.
	Skipped string
}

// Len returns how many models have a price.
func (t *Table) Len() int { return len(t.prices) }

// ReadTable parses a price table. It skips entries that are malformed, have no usable price, or
// have only zero prices. Calls to such a model are therefore refused as unpriced, and are never
// free.
func ReadTable(data []byte) (*Table, error) {
	t := &Table{prices: map[string]*Price{}}
	in := jsontext.NewDecoder(bytes.NewReader(data), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	fail := func(err error) (*Table, error) {
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil, errors.New("its JSON is cut off")
		}
		return nil, fmt.Errorf("near line %d: %w", 1+bytes.Count(data[:in.InputOffset()], []byte("\n")), err)
	}
	if first, err := in.ReadToken(); err != nil || first.Kind() != '{' {
		return nil, errors.New("it is not a JSON object with an entry for each model")
	}
	for in.PeekKind() != '}' {
		token, err := in.ReadToken()
		if err != nil {
			return fail(err)
		}
		name := token.String() // the next read invalidates the token
		entry, err := in.ReadValue()
		if err != nil {
			return fail(err)
		}
		t.add(name, entry)
	}
	if _, err := in.ReadToken(); err != nil {
		return fail(err)
	}
	if _, err := in.ReadToken(); !errors.Is(err, io.EOF) {
		return fail(errors.New("there is more after the table's end"))
	}
	if t.Len() == 0 {
		return nil, errors.New(strings.TrimSuffix("no model in it has a price, such as input_cost_per_token and output_cost_per_token; "+t.Skipped, "; "))
	}
	t.shareContainerPrices()
	return t, nil
}

func (t *Table) add(name string, entry json.RawMessage) {
	p, err := readEntry(name, entry)
	if err != nil && t.Skipped == "" {
		t.Skipped = fmt.Sprintf("%.80q: %v", name, err)
	}
	switch {
	case p == nil || len(name) > MaxNameBytes:
	case p.ByTokens || p.Unit != 0:
		t.prices[strings.ToLower(name)] = p
	case name == p.provider+"/container":
		t.containers = append(t.containers, p)
	}
}

// shareContainerPrices gives each model the price of its provider's code interpreter, which the
// table lists as a separate entry.
func (t *Table) shareContainerPrices() {
	for _, container := range t.containers {
		session, listed := container.find(CodeSessions, Standard, 0)
		for _, p := range t.prices {
			if _, own := p.find(CodeSessions, Standard, 0); listed && !own && p.provider == container.provider {
				p.rates = append(p.rates, session)
			}
		}
	}
}
